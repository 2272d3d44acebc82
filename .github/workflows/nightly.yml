name: Nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
    inputs:
      seed:
        description: The seed of an earlier run. Leave it empty for a new one.

permissions:
  contents: read

jobs:
  all:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: ./.github/actions/tools
      # The chaos tests need root for their network namespaces.
      - run: sudo --preserve-env env "PATH=$PATH" tests/run all
        env:
          LIBRA_TEST_SEED: ${{ inputs.seed }}
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: results
          path: target/all-tests
