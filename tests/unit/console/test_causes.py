"""The diagnosis explains every failure that the reference on NATS lists."""

import re

import pytest

from seapost.inbox.failures import HandlerTimedOut
from seapost.model.causes import advice_for, cause_of
from seapost.telemetry.logging import new_reference
from tests.kit.documents import ROOT


@pytest.mark.req("BRK-04")
def test_each_broker_failure_has_its_own_explanation():
    """The error code alone, `deferred`, does not tell them apart."""
    section = (ROOT / "docs/reference/brokers.md").read_text().partition("### Failures")[2].partition("\n#")[0]
    labels = re.findall(r"\n\| `(\w+)`", section)
    references = [one if one in {"unknown_consumer", "inbox_unavailable"} else f"{one}-{'a' * 32}" for one in labels]
    advice = {advice_for("deferred", cause_of("deferred", one)) for one in references}
    assert len(advice - {advice_for("deferred", None)}) == len(labels) > 0


def test_a_handler_that_timed_out_is_sent_to_its_own_setting():
    """The destination's `timeout_seconds` ends a call, not a function."""
    cause = cause_of("timeout", new_reference(f"handler-{HandlerTimedOut.__name__}"))
    assert "`handler_timeout_seconds`" in advice_for("timeout", cause)
    assert "`timeout_seconds`" in advice_for("timeout", None)
