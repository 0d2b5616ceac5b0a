name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
  schedule:
    - cron: "17 4 * * 1"

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        # `./scripts/test --TIER --list` shows the steps of each group. A pull request runs only the gate.
        tier: ${{ fromJSON(github.event_name == 'pull_request' && '["all"]' || '["all", "long"]') }}
        group: [static, rust, clients, system, simulator]
    runs-on: ubuntu-latest
    timeout-minutes: 90
    # Debian packages Chromium, and the chaos tests need the privileges to create network namespaces. The process
    # tests keep their files in /dev/shm.
    container:
      image: rust:1.100-trixie
      options: --privileged --init --tmpfs /dev/shm:exec,size=8g
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
          # The API and upgrade checks build the last release.
          fetch-depth: 0
      - run: git config --global --add safe.directory '*'
      - run: rustup component add clippy rustfmt
      # Installs Node, Python and the linters.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
      - uses: Swatinem/rust-cache@v2
        with:
          key: ${{ matrix.tier }}-${{ matrix.group }}
          cache-on-failure: true
      # The scripts name each cached tool after its version, so an older cache is still useful.
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cache/cetera
            ~/.cache/go-build
            ~/go/pkg/mod
            ~/.npm
          key: tools-${{ matrix.tier }}-${{ matrix.group }}-${{ hashFiles('scripts/*', 'xtask/src/api*', '**/go.sum', '**/package-lock.json') }}
          restore-keys: tools-${{ matrix.tier }}-${{ matrix.group }}-
      - run: ./scripts/test --${{ matrix.tier }} ${{ matrix.group }}
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: logs-${{ matrix.tier }}-${{ matrix.group }}
          path: |
            target/steps/*/*.log
            target/sim-*.trace

  portability:
    strategy:
      fail-fast: false
      matrix:
        include:
          - os: macos-latest
            packages: -p cetera -p cetera-embed -p cetera-testing
          - os: windows-latest
            packages: ""
    runs-on: ${{ matrix.os }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: rustup default 1.100.1
      - run: cargo build --locked -p cetera-etcd -p cetera-compat ${{ matrix.packages }}
      - name: Test the storage layer and serve a key
        if: runner.os == 'macOS'
        run: |
          cargo test --locked -p cetera-storage -- --include-ignored
          target/debug/cetera --data-dir "$RUNNER_TEMP/data" &
          target/debug/cetera status --wait 1m
          target/debug/cetera ctl put key value

  advisories:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: EmbarkStudios/cargo-deny-action@v2
        with:
          command: check advisories
