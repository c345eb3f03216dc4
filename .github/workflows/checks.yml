name: Checks
on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
    inputs:
      all:
        description: Also check the package, the notebooks and all releases
        type: boolean
permissions:
  contents: read
jobs:
  checks:
    runs-on: ubuntu-latest
    timeout-minutes: 150
    # Debian 12 has the oldest Docker and restic that Shoal supports. The lab needs namespaces and control groups, and a
    # /tmp that is no overlay.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init --cgroupns host --volume /tmp
    steps:
      - uses: actions/checkout@v4
        with:
          # The tests build the earlier releases.
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - name: Install the tools
        run: |
          git config --global --add safe.directory "$PWD"
          rustup component add clippy rustfmt
          apt-get update -qq
          apt-get install -qqy python3-pip
          micromamba create --yes --prefix /opt/client --channel conda-forge docker-cli=28
          ln -s /opt/client/bin/docker /usr/local/bin/docker
      - run: .ci/run ${{ inputs.all && '--all' || '' }}
  laptop:
    runs-on: macos-latest
    steps:
      - uses: actions/checkout@v4
      - run: node/packaging/laptop
