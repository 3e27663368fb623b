"""`status` and `doctor` begin with a verdict in plain words."""

import pytest

from seapost.cli.main import run
from tests.kit.console import place, route

HEARTBEAT = "select seapost.dispatcher_report_v1('billing', 'o', 'h', 1, 1, 'running', 0, 0, '{}', null)"


@pytest.fixture
def said(database, capsys):
    """Run a command, and give its exit code and lines."""

    def say(*arguments):
        return run([*arguments, "--dsn", database.dsn]), capsys.readouterr().out.splitlines()

    return say


def headings(lines):
    """The columns of the table of destinations."""
    return next((line.split() for line in lines if line.startswith("destination ")), None)


def test_status_leads_with_its_verdict_and_omits_empty_columns(database, lean_kernel, said):
    """Without a dispatcher, when idle, and with a quarantined delivery."""
    route(database, "billing")
    place(database)
    code, lines = said("status")
    assert (code, lines[0]) == (0, "Needs attention: billing.")
    assert lines[2].startswith("billing: No dispatcher is running")
    assert "manage.py seapost_worker" in lines[3]
    assert headings(lines) == ["destination", "pending", "due", "oldest"]
    lean_kernel.acknowledge(lean_kernel.claim_one("billing"))
    lean_kernel.run(HEARTBEAT)
    _, lines = said("status")
    assert lines[:3] == ["Healthy: nothing needs attention.", "", "billing: Nothing is pending."]
    assert headings(lines) is None
    assert said("status", "--destination", "biling")[1][0] == "No destination was found."
    place(database, "18")
    lean_kernel.quarantine(lean_kernel.claim_one("billing"))
    _, lines = said("status")
    assert (lines[0], headings(lines)) == ("Needs attention: billing.", ["destination", "quarantined"])


@pytest.mark.scenario
def test_doctor_says_that_no_dispatcher_runs(database, said):
    """That is no finding, so the exit code and the JSON do not change."""
    route(database, "billing")
    code, lines = said("doctor")
    assert (code, lines[0].partition(".")[0]) == (0, "Needs attention: the database is healthy, but delivery is not")
    assert lines[1].startswith("billing: No dispatcher is running")
    assert "No dispatcher" not in said("doctor", "--json")[1][0]
    assert said("doctor", "--consumer")[1][0].startswith("Healthy")
