# Builds the files of a release, and attaches them to the workflow run. It publishes nothing.
name: release

on:
  push:
    tags: ["v[0-9]*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  release:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: buildpack-deps:bookworm-scm # a wheel that is built on Debian 12 needs only glibc 2.34
      options: --init --privileged # buildah and the tests of the images mount file systems
    env: # the checkout belongs to the runner's user, but the container runs as root
      GIT_CONFIG_COUNT: 1
      GIT_CONFIG_KEY_0: safe.directory
      GIT_CONFIG_VALUE_0: "*"
    steps: # no cache: a release is built from the sources alone
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2 # with which ./dev fetches GCC, CMake and Python
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: ./dev release
      - uses: actions/upload-artifact@v7
        with:
          name: grapevine-${{ github.sha }}
          path: build/dist
          if-no-files-found: error
