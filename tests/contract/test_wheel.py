"""What the built wheels hold."""

from zipfile import ZipFile

import pytest

from tests.kit.tree import PROJECTS


@pytest.mark.parametrize("package", PROJECTS)
def test_every_package_is_marked_as_typed(package, tmp_path):
    """Without `py.typed`, mypy treats a whole package as `Any`."""
    builder = pytest.importorskip("hatchling.builders.wheel").WheelBuilder(str(PROJECTS[package]))
    (wheel,) = builder.build(directory=str(tmp_path), versions=["standard"])
    with ZipFile(wheel) as archive:
        assert {name for name in archive.namelist() if name.endswith("py.typed")} == {f"{package}/py.typed"}
