# Runs the checks for every change. `.ci/run` runs the same ones on your machine.
name: tests

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: tests-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  tests:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: buildpack-deps:bookworm-scm # Debian 12 with git
      options: --init # reaps the processes that tests kill
    env: # the checkout belongs to the runner's user, but the container runs as root
      GIT_CONFIG_COUNT: 1
      GIT_CONFIG_KEY_0: safe.directory
      GIT_CONFIG_VALUE_0: "*"
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/cache@v5
        with:
          path: |
            ~/.cache/ccache
            ~/.cache/grapevine/kubernetes-*
          # A tool that exists is not built again, so the cache is dropped when their versions change.
          key: tests-${{ hashFiles('tests/tools/**') }}-${{ github.sha }}
          restore-keys: tests-${{ hashFiles('tests/tools/**') }}-
      - uses: mamba-org/setup-micromamba@v2 # with which ./dev fetches GCC, CMake and Python
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: .ci/run
