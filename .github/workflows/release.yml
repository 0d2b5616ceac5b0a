name: Release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/ci.yml

  build:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    # The binary must run on Debian 12, so it must not link to a newer glibc. Podman needs the privileges.
    container:
      image: rust:1.95-bookworm
      options: --privileged --init
    env:
      BUILDAH_ISOLATION: chroot
      STORAGE_DRIVER: vfs
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory '*'
      - name: Check that the tag names the version
        if: github.ref_type == 'tag'
        run: grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      # Installs Helm and mdBook.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
      - run: scripts/test-deps podman runc
      - run: scripts/release --output target/files
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: target/files
          if-no-files-found: error

  # A maintainer reviews the draft and publishes it.
  draft:
    if: github.ref_type == 'tag'
    needs: [test, build]
    runs-on: ubuntu-latest
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: release
      - run: >-
          gh release create "$GITHUB_REF_NAME" ./* --repo "$GITHUB_REPOSITORY" --draft --verify-tag
          --title "Cetera ${GITHUB_REF_NAME#v}"
          --notes "Read the [upgrade actions]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md) first."
        env:
          GH_TOKEN: ${{ github.token }}
