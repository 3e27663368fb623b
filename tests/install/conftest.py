"""The installations that `make verify WHAT=install` tries, after it has built `dist`."""

import shutil

import pytest

from seapost.testing.databases import open_directory
from tests.install.environments import FORMS, Environment


def _removed_afterwards():
    """Give a folder that the embedded server's own user can enter."""
    directory = open_directory()
    yield directory
    shutil.rmtree(directory, ignore_errors=True)


folder = pytest.fixture(_removed_afterwards, name="folder")
module_folder = pytest.fixture(_removed_afterwards, name="module_folder", scope="module")


@pytest.fixture(scope="module", params=FORMS)
def form(request):
    """What the projects are installed from."""
    return request.param


@pytest.fixture(scope="module")
def new_environment(module_folder, form):
    """A function that makes an empty environment with a name."""
    return lambda name: Environment(module_folder / f"{name}-{form}")
