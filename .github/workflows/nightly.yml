# The long runs, and the platforms on which a change is not tested.
name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
env:
  CARGO_INCREMENTAL: 0
jobs:
  linux:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { runner: ubuntu-latest, target: test-nightly }
          - { runner: ubuntu-latest, target: fuzz }
          - { runner: ubuntu-latest, target: soak }
          - { runner: ubuntu-24.04-arm, target: test-all }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 350
    container:
      image: rust:1-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          # The comparisons with the releases read their commits.
          fetch-depth: 0
      # In a container the checkout belongs to another user, and git would refuse to read it.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: make nightly-rust
      - run: make ${{ matrix.target }} SKIPS=fail
  macos:
    runs-on: macos-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - run: make test-client
