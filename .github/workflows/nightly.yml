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
  parts:
    runs-on: ubuntu-latest
    outputs:
      targets: ${{ steps.list.outputs.targets }}
    steps:
      - uses: actions/checkout@v4
      - id: list
        run: echo "targets=$(python3 tests/stages/release_check.py --list | jq -c 'map("release-check PARTS=" + .)')" >>"$GITHUB_OUTPUT"
  linux:
    needs: parts
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-latest]
        target: ${{ fromJSON(needs.parts.outputs.targets) }}
        include:
          - { runner: ubuntu-latest, target: soak }
          - { runner: ubuntu-24.04-arm, target: test-all }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    container:
      image: rust:1-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          # The comparisons with the last release read its commit.
          fetch-depth: 0
      # In a container the checkout belongs to another user, and git would refuse to read it.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: rustup toolchain install nightly --profile minimal
      - run: make ${{ matrix.target }} SKIPS=fail
  macos:
    runs-on: macos-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - run: make test-client
