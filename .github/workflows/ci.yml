name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    # .ci/tools installs Debian's packages as root. Tests create network namespaces, mount small file
    # systems, keep stores in /dev/shm, and leave orphans that an init process has to reap.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init --shm-size=4g
    env:
      DEBIAN_FRONTEND: noninteractive
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # .ci/api builds earlier releases
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
          post-cleanup: none
      - name: Set up git, Rust and Python
        run: |
          # The checkout belongs to the runner's user.
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          rustup component add clippy rustfmt
          rustup target add aarch64-apple-darwin
          # Debian's pip installs only into a virtual environment.
          apt-get update -qq
          apt-get install -y -qq python3-venv
          python3 -m venv /opt/venv
          echo /opt/venv/bin >>"$GITHUB_PATH"
      - run: .ci/run full
