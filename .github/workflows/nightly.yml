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
    uses: ./.github/workflows/tier.yml
    with:
      tier: all
      seed: ${{ inputs.seed || github.run_id }}
