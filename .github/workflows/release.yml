# Builds all packages for Linux (x86-64 and ARM64) and macOS (ARM64). A tag also creates a draft release.
# Nothing is sent to a package registry.
name: Release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  compatibility:
    uses: ./.github/workflows/compatibility.yml

  binary:
    strategy:
      matrix:
        include:
          - { arch: x86_64, runner: ubuntu-24.04 }
          - { arch: aarch64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
      - name: Check that the tag is the version in Cargo.toml
        if: github.ref_type == 'tag'
        run: grep -xF "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - name: Install Rust
        run: rustup toolchain install 1.100 --profile minimal && rustup default 1.100
      - name: Build for glibc 2.28
        run: binary=$(packaging/build-binary) && cp "$binary" klog
      - name: Run a pipeline through a leader failure
        run: ./klog cluster run -- sh examples/pipeline.sh
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.arch }}
          path: klog

  # If this job fails, the release has only the packages for Linux.
  macos:
    runs-on: macos-15
    timeout-minutes: 120
    continue-on-error: true
    steps:
      - uses: actions/checkout@v5
      - name: Install Rust
        run: rustup toolchain install 1.100 --profile minimal && rustup default 1.100
      - name: Build
        run: cargo build --profile lto --locked --bin klog && cp target/lto/klog klog
      - name: Run a pipeline through a leader failure
        run: ./klog cluster run -- sh examples/pipeline.sh
      - uses: actions/upload-artifact@v4
        with:
          name: macos
          path: klog

  packages:
    needs: [compatibility, binary, macos]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - uses: actions/download-artifact@v5
        with:
          path: binaries
      - name: Build the packages and SHA256SUMS
        run: |
          chmod +x binaries/*/klog
          binaries=(binaries/*/klog)
          packaging/build-packages "${binaries[@]/#/--binary=}" --out dist
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: dist
      - name: Create a draft release
        if: github.ref_type == 'tag'
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md." dist/*
