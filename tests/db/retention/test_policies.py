"""Only a command ends a policy that keeps events, and `status` notices one that nothing runs."""

import asyncio

import pytest

from seapost.cli.main import run
from seapost.errors import RetentionBlocked
from seapost.runtime import Operator, maintain
from tests.db.retention.test_deletion import DAY, deleting, run_pass
from tests.db.retention.test_maintenance import policy
from tests.kit import old_events
from tests.kit.clock import Clock
from tests.kit.redelivery import archive_all

pytestmark = pytest.mark.req("RET-05")


@pytest.mark.scenario(cases=2)
@pytest.mark.parametrize("way", ["maintain", "the default period", "retention set", "an earlier archive"])
def test_only_a_command_ends_a_policy_that_keeps_events(database, lean_kernel, tmp_path, way):
    """However it was stored. The refusal names the command, and deletes nothing."""
    clock, command = Clock(lean_kernel.connection), ["retention", "set", "--dsn", database.dsn]
    old_events.delivered(lean_kernel, clock, 2)
    if way == "retention set":
        assert run([*command, "--keep-days=365", "--receipt-days=400"]) == 0
    elif way == "an earlier archive":
        archive_all(database, lean_kernel, clock, tmp_path)
    else:
        maintain(settings=policy(database, tmp_path, keep_days=365 if way == "maintain" else None, horizon_days=None))
    clock.advance(20 * DAY)
    with pytest.raises(RetentionBlocked, match="`seapost retention set --delete-after-days 7`"):
        maintain(settings=deleting(database))
    for flags in ([], ["--keep-days=9"], ["--delete-after-days=7", "--keep-days=9", "--receipt-days=99"]):
        assert run([*command, *flags]) == 2
    assert lean_kernel.count("event") == 2
    assert run([*command, "--delete-after-days=7"]) == 0
    assert run_pass(database).purged == 2


@pytest.mark.scenario
def test_status_says_when_nothing_runs_the_archive_policy(database, lean_kernel, tmp_path):
    """A pass that deletes does not count, and a pass that archives ends the notice."""
    clock, settings = Clock(lean_kernel.connection), policy(database, tmp_path)

    def is_reported():
        found = asyncio.run(Operator(settings=settings).status())
        assert found.is_deletion_stalled == any("run `seapost maintain` daily" in one for one in found.overdue)
        return found.is_deletion_stalled

    lean_kernel.run("update seapost.retention_setting set maintained_at = %s, decided_at = %s", clock.now, clock.now)
    clock.advance(DAY)
    assert not is_reported()
    clock.advance(2 * DAY)
    run_pass(database)
    assert is_reported()
    for _ in range(2):
        maintain(settings=settings)
        assert not is_reported()
        clock.advance(3 * DAY)
        assert is_reported()
