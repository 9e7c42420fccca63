name: macOS tools
description: Installs Rust, and the protoc 3 that raft-proto needs on Apple silicon
runs:
  using: composite
  steps:
    - shell: bash
      run: rustup toolchain install 1.95 --profile minimal && rustup default 1.95
    # Release 21 is the last one whose protoc reports version 3.
    - shell: bash
      env:
        GH_TOKEN: ${{ github.token }}
      run: |
        cd "$RUNNER_TEMP"
        gh release download v21.12 --repo protocolbuffers/protobuf --pattern protoc-21.12-osx-aarch_64.zip
        unzip -q protoc-21.12-osx-aarch_64.zip -d protoc
        echo "PROTOC=$PWD/protoc/bin/protoc" >>"$GITHUB_ENV"
