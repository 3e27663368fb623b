"""The console explains every failure that the NATS guide lists."""

import re

import pytest
from jinja2 import Environment, PackageLoader

from seapost.console.formats import FILTERS
from tests.kit.documents import ROOT


@pytest.mark.req("BRK-04")
def test_each_broker_failure_has_its_own_explanation():
    """The error code alone, `deferred`, does not tell them apart."""
    templates = Environment(loader=PackageLoader("seapost.console"), autoescape=True, trim_blocks=True)
    templates.filters.update(FILTERS)
    labelled = templates.get_template("outbox/parts.html").module.labelled
    section = (ROOT / "docs/guides/nats.md").read_text().partition("## Failures")[2].partition("\n## ")[0]
    labels = re.findall(r"\n\| `(\w+)`", section)
    references = [one if one in {"unknown_consumer", "inbox_unavailable"} else f"{one}-1" for one in labels]
    assert len({labelled("deferred", one).strip() for one in references} - {""}) == len(labels) > 0
