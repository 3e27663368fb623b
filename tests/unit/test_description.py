"""What a package index shows and serves. `make verify WHAT=install` checks it again in the built files."""

from pathlib import Path

import pytest
from hatchling.builders.sdist import SdistBuilder
from hatchling.builders.wheel import WheelBuilder

from tests.kit.description import faults
from tests.kit.tree import ROOT


def test_the_description_needs_no_checkout():
    """It installs from the index, and has neither a make target nor a relative link."""
    description = WheelBuilder(str(ROOT)).metadata.core.readme
    assert faults(description) == []
    assert "pip install 'seapost[all]'" in description
    assert [one for one in ("checkout", "`make ", "\nmake ") if one in description] == []


def test_the_sdist_holds_what_a_build_needs():
    """It has every file of the wheel, and neither tests nor the manual."""
    sdist, wheel = (
        {Path(one.path).relative_to(ROOT) for one in builder(str(ROOT)).recurse_included_files()}
        for builder in (SdistBuilder, WheelBuilder)
    )
    assert wheel <= sdist
    assert sdist - wheel == {Path("CHANGELOG.md")}  # Hatch adds pyproject.toml and the files that it names


@pytest.mark.parametrize("text", ["[a](b)", "![a](b)", "[a]\n\n[a]: b", '<img src="b">', "| c |\n|---|\n| [a](b) |"])
def test_the_check_finds_each_form_of_link(text):
    """An absolute address passes."""
    assert faults(f"[c](https://example.com)\n\n{text}") == ["broken link: b"]
