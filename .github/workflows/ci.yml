# Runs each part of .ci/run as a job, on each Python that the classifiers in pyproject.toml name.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
    inputs:
      full:
        description: Run with FULL=1, as a release requires
        type: boolean
        default: false
      fresh:
        description: Draw new random examples
        type: boolean
        default: false

permissions:
  contents: read

env:
  FULL: ${{ inputs.full && '1' || '' }}
  FRESH: ${{ inputs.fresh && '1' || '' }}

defaults:
  run:
    shell: bash

jobs:
  plan:
    runs-on: ubuntu-latest
    timeout-minutes: 5
    outputs:
      parts: ${{ steps.list.outputs.parts }}
      pythons: ${{ steps.list.outputs.pythons }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          fetch-depth: 0 # the part `lowest` runs if its lock differs from BASE
      - name: List the parts and the Python versions
        id: list
        env:
          BASE: ${{ github.event.pull_request.base.sha || github.event.before }}
        run: |
          parts=$(.ci/run --list | grep -vx trace | jq -Rnc '[inputs]')
          pythons=$(grep -oP 'Programming Language :: Python :: \K3\.\d+' pyproject.toml | jq -Rnc '[inputs]')
          printf 'parts=%s\npythons=%s\n' "$parts" "$pythons" >>"$GITHUB_OUTPUT"

  part:
    name: ${{ matrix.part }} (${{ matrix.python }})
    needs: plan
    strategy:
      fail-fast: false
      matrix:
        python: ${{ fromJSON(needs.plan.outputs.pythons) }}
        part: ${{ fromJSON(needs.plan.outputs.parts) }}
        exclude:
          - { python: "3.15", part: pg } # its image has no PostgreSQL 15
    runs-on: ubuntu-latest
    timeout-minutes: 120
    # Debian 12 packages PostgreSQL 15 and every program that .ci/run installs, which it does only as root.
    # On Python 3.15, orjson's wheel needs the glibc of Debian 13.
    container:
      image: python:${{ matrix.python }}-${{ matrix.python == '3.15' && 'trixie' || 'bookworm' }}
      options: --init --shm-size=2g # reap the processes that tests kill; PostgreSQL needs more than the default 64 MB
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          fetch-depth: 0 # tests/compat reads the last release from the history
      - name: Let root use git in the runner's checkout
        run: git config --system --add safe.directory '*'
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - name: Install PostgreSQL 15 and 19, the latter from the PostgreSQL project's repository
        if: matrix.part == 'pg'
        run: |
          apt-get update
          apt-get install --yes --no-install-recommends postgresql-common
          /usr/share/postgresql-common/pgdg/apt.postgresql.org.sh -y
          apt-get install --yes --no-install-recommends postgresql-15 postgresql-19
      - run: .ci/run "$PART"
        env:
          PART: ${{ matrix.part }}
      - name: Keep a suite's results for the trace
        uses: actions/upload-artifact@v6
        with:
          name: trace-${{ matrix.python }}-${{ matrix.part }}
          path: build/trace-*.json
          if-no-files-found: ignore

  trace:
    name: trace (${{ matrix.python }})
    needs: [plan, part]
    strategy:
      fail-fast: false
      matrix:
        python: ${{ fromJSON(needs.plan.outputs.pythons) }}
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: ${{ matrix.python }}
      - uses: actions/download-artifact@v7
        with:
          pattern: trace-${{ matrix.python }}-*
          merge-multiple: true
          path: build
      - name: Date the results after the checkout, so that make does not run the suites again
        run: touch --no-create build/trace-*.json
      - run: .ci/run trace
