# Runs README's commands on the real systems, for which the other tests have only stand-ins.
name: platforms
on: [push, workflow_dispatch]
permissions:
  contents: read

jobs:
  ubuntu:
    strategy:
      fail-fast: false
      matrix:
        system: [ubuntu-24.04, ubuntu-26.04]
    runs-on: ${{ matrix.system }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
      - run: deploy/demo
      - run: deploy/demo down
      - run: tests/run
      - run: tests/machines/this-host --disposable
        if: ${{ !cancelled() }}

  macos:
    runs-on: macos-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - run: deploy/client --build build/client
      - run: tests/portable/client build/client/swarmctl
