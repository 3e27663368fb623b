"""The output and exit codes of `seapost retention`."""

from pathlib import Path

import pytest

from seapost.runtime.cli.exit_codes import ExitCode
from seapost.upkeep.retention import Retention
from tests.kit import old_events
from tests.kit.clock import Clock
from tests.kit.commands import Finished, seapost
from tests.kit.database import TestDatabase
from tests.kit.kernel import Kernel


@pytest.mark.req("F68", "F70", "F85", "RET-02")
def test_from_the_decision_to_the_removal(database: TestDatabase, lean_kernel: Kernel, tmp_path: Path) -> None:
    """The plan matches the run. A run that is refused, skipped or stopped at its limit exits with 8."""
    kernel, clock = lean_kernel, Clock(lean_kernel.connection)
    env = {"SEAPOST_DATABASE_DSN": database.dsn, "SEAPOST_DATABASE_ROLE": "seapost_keeper"}

    def run(*arguments: str) -> Finished:
        return seapost("retention", *arguments, "--json", folder=tmp_path, env=env)

    assert run("set", "--keep-days", "30", "--receipt-days", "30").code != ExitCode.DONE
    assert run("set", "--keep-days", "30", "--receipt-days", "60", "--actor", "governance").code == ExitCode.DONE
    old = old_events.delivered(kernel, clock, 6)
    assert run("partitions").document["sources"][0]["ahead"] == 2
    clock.advance(old_events.OLD.total_seconds())

    refused = run("apply")
    assert refused.code == ExitCode.PARTIAL
    assert {one["source"] for one in refused.document["removals"]} <= {"accepted_event"}, "which holds nothing here"
    assert "is in an approved archive" in refused.document["refused"][0]
    old_events.archive(kernel, old[:5])
    planned = run("plan").document
    assert planned["settings"]["decided_by"] == "governance"
    [removal] = planned["removals"]
    assert (removal["examined"], removal["left"], removal["stayed"]) == (6, 5, {"not_archived": 1})
    assert kernel.count("event") == 6

    with database.connect("keeper", autocommit=True) as other:
        assert Retention(other, actor="other").lead()
        for skipped in (run("apply"), run("partitions")):
            assert (skipped.code, skipped.document["steppedAside"]) == (ExitCode.PARTIAL, True)
    done = run("apply")
    assert done.code == ExitCode.PARTIAL, "what stayed is in the way of the next partition"
    [removed] = [one for one in done.document["removals"] if one["source"] == "event"]
    assert removed | {"run": None} == removal | {"archives": removed["archives"]}
    assert kernel.count("event") == 1
    old_events.archive(kernel, old[5:])
    clock.advance(old_events.OLD.total_seconds())
    limited = run("apply", "--partitions", "1")
    assert (limited.code, len(limited.document["removals"])) == (ExitCode.PARTIAL, 1)
    assert "run it again" in limited.document["refused"][0]
    assert run("apply").code == ExitCode.DONE
    assert kernel.count("event") == 0
