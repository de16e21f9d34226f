# Runs the quick suite and the platform tests natively on the systems that .ci/release can only emulate or link for.
name: Platforms

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

env:
  KVILT_CRASH_EVERY: 12
  KVILT_KILLS: 200
  # These compilers are newer than the ones that kvilt keeps free of warnings.
  OPTIONS: >-
    -G Ninja -D KVILT_BUILD_TESTS=ON -D KVILT_BUILD_BENCH=OFF -D KVILT_TESTS_TOGETHER=ON
    -D KVILT_WARNINGS_AS_ERRORS=OFF

jobs:
  unix:
    strategy:
      fail-fast: false
      matrix:
        include:
          - os: macos-15
            install: brew install ninja boost xxhash doctest cli11
          - os: ubuntu-24.04-arm
            install: sudo apt-get update && sudo apt-get install -y ninja-build libboost-dev libxxhash-dev doctest-dev
    runs-on: ${{ matrix.os }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: ${{ matrix.install }}
      - run: cmake -B build ${{ env.OPTIONS }}
      - run: cmake --build build -j 2 --target quick_tests platform_tests
      - run: ctest --test-dir build -L 'quick|platform' --output-on-failure

  mingw:
    runs-on: windows-2025
    timeout-minutes: 90
    defaults:
      run:
        shell: msys2 {0}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: msys2/setup-msys2@v2
        with:
          msystem: UCRT64
          pacboy: gcc:p cmake:p ninja:p python:p boost:p xxhash:p doctest:p cli11:p
      - run: cmake -B build ${{ env.OPTIONS }} -D CMAKE_CXX_FLAGS=-O1
      - run: cmake --build build -j 3 --target quick_tests platform_tests
      - run: ctest --test-dir build -L 'quick|platform' --output-on-failure

  visual_studio:
    strategy:
      fail-fast: false
      matrix:
        compiler: [cl, clang-cl]
    runs-on: windows-2025
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: ilammy/msvc-dev-cmd@v1
      - run: >-
          cmake -B build ${{ env.OPTIONS }} -D CMAKE_CXX_COMPILER=${{ matrix.compiler }} -D VCPKG_MANIFEST_FEATURES=tests
          --toolchain "$env:VCPKG_INSTALLATION_ROOT/scripts/buildsystems/vcpkg.cmake"
      - run: cmake --build build -j 3 --target quick_tests platform_tests
      - run: ctest --test-dir build -L 'quick|platform' --output-on-failure

  emulated:
    runs-on: ubuntu-24.04
    container: debian:12
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - name: Install g++ 16 and CMake 4.4
        run: .ci/install_toolchain /opt/toolchain && echo /opt/toolchain/bin >>"$GITHUB_PATH"
      - run: .ci/release windows arm libcxx exchange
