# Publishes the three projects of a tag vVERSION to PyPI by trusted publishing.
# CONTRIBUTING.md has the release steps.
name: Publish

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          fetch-depth: 0 # the installation is tried over the last release
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - name: Require a tag that names the projects' version
        run: |
          version=$(python -c 'import tomllib; print(tomllib.load(open("pyproject.toml", "rb"))["project"]["version"])')
          if [[ $GITHUB_REF_NAME != "v$version" || $version == *.dev* ]]; then
            echo "cannot publish version $version from the tag $GITHUB_REF_NAME" >&2
            exit 1
          fi
      - run: make verify WHAT=install
      - uses: actions/upload-artifact@v6
        with:
          name: dist
          path: dist/
          if-no-files-found: error

  ci:
    needs: build
    uses: ./.github/workflows/ci.yml
    with:
      full: true

  # Only this job may ask for a token, and it runs no code of the repository.
  publish:
    needs: [build, ci]
    runs-on: ubuntu-latest
    timeout-minutes: 10
    environment: pypi
    permissions:
      id-token: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          name: dist
          path: dist
      - uses: pypa/gh-action-pypi-publish@release/v1
