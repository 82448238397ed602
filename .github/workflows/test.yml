# Runs all of continuous integration for a pull request.
name: Test
on: [pull_request]
permissions: {contents: read}
concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: debian:12 # several engines are Debian's packages
      options: --privileged --init # tests mount small disks and create network namespaces
    steps:
      - run: apt-get update -qq && apt-get install -y -qq --no-install-recommends ca-certificates curl git
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # tests run earlier releases
          persist-credentials: false
      - run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - run: bash .ci/run
