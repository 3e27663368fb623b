"""What the specifications say about their designs is true."""

import re

import pytest

from tests.kit.commands import seapost
from tests.kit.tree import ROOT

NUMBERS = ["no", "one", "two", "three", "four", "five", "six", "seven", "eight", "nine", "ten", "eleven", "twelve"]


def page(name):
    """The text of a page of the specifications."""
    return (ROOT / "design" / name).read_text(encoding="utf-8")


@pytest.mark.scenario
@pytest.mark.req("REF-03")
def test_the_documented_command_exports_every_structure(tmp_path):
    """The design's structures are those that the specification prints before its added definitions."""
    names = re.findall(r"^ *(\w+)@\w = \{$", page("outbox.md").partition("\n## 21. ")[0], re.MULTILINE)
    assert len(names) == 11
    [command] = re.findall(r"^seapost (contracts export .*)", page("oceanway.md"), re.MULTILINE)
    done = seapost(*command.split(), folder=tmp_path)
    assert done.code == 0, done.stderr
    [module] = (tmp_path / "types").iterdir()
    for name in names:
        assert (tmp_path / "schemas" / f"{name}@1.schema.json").exists()
        assert re.search(rf"export (interface|type) {name}(V1)? ", module.read_text(encoding="utf-8")), name


def test_the_export_also_takes_an_application_and_nothing_else(tmp_path):
    """The error names both kinds."""
    export = ("contracts", "export", "--json-schema", ".", "--app")
    assert "run.created" in seapost(*export, "oceanway.operations.versions:routes_1", folder=tmp_path).stdout
    refused = seapost(*export, "os:sep", folder=tmp_path)
    assert refused.code != 0
    assert "os:sep must be an Application or a ContractSet, not a str." in refused.stderr


@pytest.mark.parametrize(("name", "prefix"), [("outbox.md", ""), ("subscriptions.md", "orbit:")])
def test_a_specification_counts_its_departures(name, prefix):
    """Each is a row of the table."""
    table = page("by-design.md").partition("\n## Departures")[2].partition("\n## ")[0]
    rows = re.findall(rf"^\| {prefix}\w+-\d", table, re.MULTILINE)
    assert f"[{NUMBERS[len(rows)]} departures]" in page(name)
