# Each job runs steps of .ci/run, so a failure can be reproduced locally with the same command.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  # These steps run as a normal user. They need Go and Python, and compat also needs Node.js, a JDK and Maven.
  go:
    name: ${{ matrix.steps }}
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        steps: [lint, unit, race, fuzz, compat]
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # compat builds the previous release from the Git history
      - uses: actions/setup-go@v7
        with:
          go-version: stable
          cache-dependency-path: "**/go.sum"
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: ./.github/actions/java
        if: matrix.steps == 'compat'
      - run: .ci/run ${{ matrix.steps }}

  # The steps of .ci/run need Linux. macOS runs the README's two commands, and Windows the demo and its own tests.
  other-systems:
    name: demo and tests on ${{ matrix.os }}
    runs-on: ${{ matrix.os }}
    timeout-minutes: 40
    strategy:
      fail-fast: false
      matrix:
        os: [windows-latest, macos-latest]
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: stable
      - run: go run ./cmd/semanode demo
      - run: go test ./internal/lib/system/osfile ./internal/lib/system/errno ./cluster/internal/platformtest
        if: runner.os == 'Windows'
      - run: go test ./...
        if: runner.os == 'macOS'

  # .ci/setup installs Debian packages. The container is privileged because the tests create
  # namespaces and loop devices.
  debian:
    name: ${{ matrix.steps }}
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container:
      image: node:26-bookworm
      options: --privileged --init
      volumes: [/tmp]
    strategy:
      fail-fast: false
      matrix:
        steps: [scripts unit long deploy, python typescript conformance, java-lint java fencing web,
          webui postgres redis examples mutations-core]
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the version of a build and the released sources come from the Git history
      - uses: actions/setup-go@v7
        with:
          go-version: stable
          cache-dependency-path: "**/go.sum"
      - uses: ./.github/actions/java
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: micromamba create -qy -p /opt/python -c conda-forge "python=$(cat .python-version)" && ln -s /opt/python/bin/python3 /usr/local/bin
      - run: .ci/setup ${{ matrix.steps }}
      - run: .ci/run ${{ matrix.steps }}
