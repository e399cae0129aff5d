# Hosted CI. It only calls the scripts, which install what they need.
name: CI

on:
  push:
    branches: [main]
    tags: ['v*']
  pull_request:
  schedule:
    - cron: '17 2 * * *'

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 360
    container:
      image: debian:12
      options: --privileged --init # the suites make namespaces, and end processes that have lost their parent
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends git ca-certificates bzip2
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the last release is built from the history
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - name: GCC 16 and Node.js 26, with Debian's libraries
        run: |
          micromamba create -y -p /opt/gcc -c conda-forge gxx_impl_linux-64=16
          micromamba create -y -p /opt/node -c conda-forge nodejs=26
          for name in cc gcc c++ g++; do
            printf '#!/bin/sh\nexec /opt/gcc/bin/x86_64-conda-linux-gnu-%s --sysroot=/ "$@"\n' $name >/usr/local/bin/$name
            chmod +x /usr/local/bin/$name
          done
          echo /opt/node/bin >>"$GITHUB_PATH"
      - if: github.event_name != 'schedule'
        run: .ci/run
      - if: github.event_name == 'schedule'
        run: ./tests/run full
      - if: github.ref_type == 'tag'
        run: ./tests/run packages
