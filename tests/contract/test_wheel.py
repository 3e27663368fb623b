"""What the built wheel holds."""

from zipfile import ZipFile

import pytest

from tests.kit.tree import ROOT


def test_every_package_is_marked_as_typed(tmp_path):
    """Without `py.typed`, mypy treats a whole package as `Any`."""
    builder = pytest.importorskip("hatchling.builders.wheel").WheelBuilder(str(ROOT))
    (wheel,) = builder.build(directory=str(tmp_path), versions=["standard"])
    with ZipFile(wheel) as archive:
        markers = {name for name in archive.namelist() if name.endswith("py.typed")}
    assert markers == {f"{package.parent.name}/py.typed" for package in ROOT.glob("src/*/__init__.py")}
    assert "orbit/py.typed" in markers
