# Builds a tag's release, and attaches its files to the repository's release. This workflow has never run.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read

jobs:
  macos:
    runs-on: macos-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the version comes from the history
      - run: deploy/client --build build/client
      - run: tests/portable/client build/client/swarmctl
      - run: deploy/archive/client build/client/swarmctl build/macos
      - uses: actions/upload-artifact@v4
        with:
          name: macos
          path: build/macos

  release:
    needs: macos
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - uses: actions/download-artifact@v5
        with:
          name: macos
          path: build/macos
      - run: deploy/release --files build/files
      - run: deploy/release --files build/files build/macos/*.tar.gz
      - run: deploy/attach build/files
        env:
          GH_TOKEN: ${{ github.token }}
