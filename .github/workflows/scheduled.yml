# The checks that are too slow for every change, or whose result changes without one. ".ci/run --scheduled" runs
# the steps locally.
name: Scheduled

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  make:
    name: ${{ matrix.target }}
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        target: [fuzz, vulncheck]
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: stable
          cache-dependency-path: "**/go.sum"
      - run: make ${{ matrix.target }}

  # The container is privileged because the tests create namespaces, loop devices and a Docker engine, which
  # cannot keep its data on an overlay.
  debian:
    name: ${{ matrix.steps }}
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ matrix.steps == 'mutations' && 180 || 120 }}
    container:
      image: node:26-bookworm
      options: --privileged --init --shm-size=2g
      volumes: [/tmp]
    strategy:
      fail-fast: false
      matrix:
        steps: [readme, go-versions, go-pins, npm-newest, java-versions, shedlock, race-full, soak,
          soak-clients, suites, failpoint, mutations, detection, alerts, proxies, data-layers, web-chaos,
          spring-chaos, bench, docker, kubernetes, release, windows]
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
