"""The last release's tree."""

import shutil

import pytest

from seapost.testing.databases import open_directory
from tests.compat.releases import LAST, unpack


@pytest.fixture(scope="session")
def last_release():
    """The folder with that tree. Mark its tests `slow`: `make test` must pass without the repository's history."""
    folder = open_directory()
    try:
        unpack(LAST, folder)
        yield folder
    finally:
        shutil.rmtree(folder)
