name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - uses: actions/setup-go@v6
        with:
          go-version-file: tests/clients/go/go.mod
          cache: false
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - uses: mamba-org/setup-micromamba@v2
      - name: Install Rust
        run: rustup toolchain install 1.100 --profile minimal --component clippy,rustfmt && rustup default 1.100
      # The script installs system packages, and the tests create namespaces.
      - name: Run all checks
        run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" .ci/run

  # The code that macOS uses, as far as Linux can check it.
  portable:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
      - name: Install Rust
        run: rustup toolchain install 1.100 --profile minimal --component clippy --target aarch64-apple-darwin && rustup default 1.100
      - name: Lint and link for macOS
        run: .ci/macos
      - name: Run the tests with the portable code
        run: |
          CI='' cargo test --locked --features portable --no-fail-fast
          CI='' tests/slow --locked --features portable

  macos:
    runs-on: macos-15
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
      - name: Install Rust
        run: rustup toolchain install 1.100 --profile minimal && rustup default 1.100
      - name: Run the demo
        run: cargo --locked demo
      # Without CI, those that need a Linux namespace are skipped.
      - name: Run the tests
        if: ${{ !cancelled() }}
        run: |
          ulimit -n 10240
          CI='' cargo test --locked --no-fail-fast
          CI='' tests/slow --locked
