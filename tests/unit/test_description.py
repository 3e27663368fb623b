"""What a package index shows and serves. `make verify WHAT=install` checks it again in the built files."""

import re
import shlex
from itertools import chain
from pathlib import Path

import pytest
from hatchling.builders.sdist import SdistBuilder
from hatchling.builders.wheel import WheelBuilder
from packaging.requirements import Requirement

from tests.kit.description import faults
from tests.kit.tree import PROJECTS, ROOT, SOURCES, project_table


def test_the_description_needs_no_checkout():
    """It installs from the index, and has neither a make target nor a relative link."""
    description = WheelBuilder(str(ROOT)).metadata.core.readme
    assert faults(description) == []
    assert "pip install 'seapost[all]'" in description
    assert [one for one in ("checkout", "`make ", "\nmake ") if one in description] == []


@pytest.mark.parametrize("name", PROJECTS)
def test_the_sdist_holds_what_a_build_needs(name):
    """It has every file of the wheel, and neither tests nor the manual."""
    sdist, wheel = (
        {Path(one.path) for one in builder(str(PROJECTS[name])).recurse_included_files()}
        for builder in (SdistBuilder, WheelBuilder)
    )
    assert wheel <= sdist
    assert all(path.is_relative_to(SOURCES[name]) for path in wheel)
    assert sdist - wheel <= {ROOT / "CHANGELOG.md"}  # Hatch adds pyproject.toml and the files that it names


@pytest.mark.parametrize("name", PROJECTS)
def test_each_project_has_the_licence_and_no_relative_link(name):
    """The licence is a copy, because a source archive cannot reach outside its folder."""
    [licence] = (PROJECTS[name] / one for one in project_table(name)["license-files"])
    assert not licence.is_symlink()
    assert licence.read_bytes() == (ROOT / "LICENSE").read_bytes()
    assert faults(WheelBuilder(str(PROJECTS[name])).metadata.core.readme) == []


def test_no_install_line_asks_an_index_for_these_projects():
    """The names are not registered yet. OceanWay and Orbit's server need Seapost, so their lines must locate it too."""
    pages = [ROOT / "README.md", *ROOT.glob("packages/*/README.md"), *ROOT.glob("docs/**/*.md")]
    text = "".join(page.read_text(encoding="utf-8") for page in pages).replace("\\\n", "")
    lines = re.findall(r"(?m)^ *pip install .*seapost.*", text)
    assert lines
    for line in lines:
        ours = [Requirement(word) for word in shlex.split(line) if word.startswith("seapost")]
        assert all(one.url for one in ours), line
        if any(one.name == "seapost-oceanway" or one.extras for one in ours):
            assert "seapost" in {one.name for one in ours}, line


@pytest.mark.parametrize("name", ["orbit", "oceanway"])
def test_the_projects_have_one_version(name):
    """Orbit and OceanWay import `seapost.internal`, so they require exactly their own version of Seapost."""
    seapost, project = project_table("seapost"), project_table(name)
    for field in ("version", "requires-python"):
        assert project[field] == seapost[field]
    required = map(Requirement, chain(project["dependencies"], *project["optional-dependencies"].values()))
    assert {str(one.specifier) for one in required if one.name == "seapost"} == {f"=={seapost['version']}"}


@pytest.mark.parametrize("text", ["[a](b)", "![a](b)", "[a]\n\n[a]: b", '<img src="b">', "| c |\n|---|\n| [a](b) |"])
def test_the_check_finds_each_form_of_link(text):
    """An absolute address passes."""
    assert faults(f"[c](https://example.com)\n\n{text}") == ["broken link: b"]
