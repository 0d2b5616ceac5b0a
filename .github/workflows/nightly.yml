name: Nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        step: [new-seeds, fuzz]
    runs-on: ubuntu-latest
    timeout-minutes: 120
    container: rust:1.100-trixie
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: Swatinem/rust-cache@v2
        with:
          key: ${{ matrix.step }}
      - run: ./scripts/test --nightly ${{ matrix.step }}
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: findings-${{ matrix.step }}
          path: |
            target/steps/nightly/*.log
            target/sim-*.trace
            target/fuzz
