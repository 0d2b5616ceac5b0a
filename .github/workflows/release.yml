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
    # Each architecture is built natively, because profile-guided optimization runs the server.
    strategy:
      matrix:
        runner: [ubuntu-latest, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    # Podman needs the privileges.
    container:
      image: rust:1.100-bookworm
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
      - name: Update glibc to the version whose source is available
        run: apt-get update && apt-get install --yes libc6-dev
      - run: scripts/release --output target/files
      - name: Add the source of glibc, as its license requires
        run: cd target/files && apt-get download glibc-source
      - uses: actions/upload-artifact@v4
        with:
          name: release-${{ matrix.runner }}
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
          pattern: release-*
          path: parts
      - name: Merge the files of both architectures
        run: for part in parts/*; do cp "$part"/* .; done
      - run: rm -r parts SHA256SUMS && sha256sum -- * >../SHA256SUMS && mv ../SHA256SUMS .
      - run: >-
          gh release create "$GITHUB_REF_NAME" ./* --repo "$GITHUB_REPOSITORY" --draft --verify-tag
          --title "Cetera ${GITHUB_REF_NAME#v}"
          --notes "Read the [upgrade actions]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md) first."
        env:
          GH_TOKEN: ${{ github.token }}
