# Runs all of .ci/run with FULL=1: every scenario, every release's stored data and every environment.
# The random tests draw new examples each night.
name: Nightly

on:
  schedule:
    - cron: "43 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  full:
    uses: ./.github/workflows/ci.yml
    with:
      full: true
      fresh: true
