# Runs `make verify WHAT=newest` with the latest releases that the projects allow. It blocks no change.
name: Unlocked

on:
  schedule:
    - cron: "17 5 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  newest:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - run: make verify WHAT=newest UNLOCKED=1
      - name: Show what differs from the lock
        if: failure()
        run: diff <(grep '^[a-z]' requirements/newest.txt) <(grep '^[a-z]' build/unlocked.txt)
