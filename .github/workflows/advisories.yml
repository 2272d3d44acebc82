# Compares Cargo.lock with the RustSec database. It runs daily, because an advisory can appear without a commit.
name: Advisories

on:
  schedule:
    - cron: "47 4 * * *"
  pull_request:
    paths: [Cargo.lock, deny.toml, .github/workflows/advisories.yml]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: ./.github/actions/tools
      - run: tests/run advisories
