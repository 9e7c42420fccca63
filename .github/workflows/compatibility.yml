# The checks that a release must pass, and that take too long for every change.
name: Compatibility

on:
  workflow_call:

permissions:
  contents: read

jobs:
  install:
    strategy:
      matrix:
        source: [crate, git]
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - name: Install Rust
        run: rustup toolchain install 1.100 --profile minimal && rustup default 1.100
      - run: packaging/check-install ${{ matrix.source }} --debug

  upgrade:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - name: Install Rust
        run: rustup toolchain install 1.100 --profile minimal && rustup default 1.100
      - run: .ci/upgrade
