"""The description that a package index shows. `make verify WHAT=install` checks it again in the built files."""

import pytest
from hatchling.builders.wheel import WheelBuilder

from tests.kit.description import faults
from tests.kit.tree import ROOT


def test_the_description_has_the_readmes_code_and_no_broken_link():
    """The build turns relative links into text, and leaves images out."""
    description = WheelBuilder(str(ROOT)).metadata.core.readme
    assert faults(description, (ROOT / "README.md").read_text(encoding="utf-8")) == []


@pytest.mark.parametrize("text", ["[a](b)", "![a](b)", "[a]\n\n[a]: b", '<img src="b">', "| c |\n|---|\n| [a](b) |"])
def test_the_check_finds_each_form_of_link(text):
    """Also the forms that the build does not remove."""
    assert faults(f"[c](https://example.com)\n\n{text}", "") == ["broken link: b"]


def test_the_check_finds_changed_code():
    """A call can look like a link."""
    assert faults("`a`", "`[a](b)`") == ["lost code: [a](b)"]
