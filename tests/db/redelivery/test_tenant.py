"""A replay for one tenant, and what a preview says of its selection."""

import json
from uuid import UUID

import pytest

from seapost.cli.main import run
from seapost.model.errors import InvalidArgument
from tests.kit import builders, old_events
from tests.kit.builders import BILLING, PLACED
from tests.kit.clock import Clock
from tests.kit.redelivery import Jobs, archive_all, claimed, purge

pytestmark = pytest.mark.req("RTY-07")

TENANTS = [("organization", "7"), ("user", "7"), ("organization", "77"), ("organization", 'Zü/"7')]


def deliver_to_each(kernel, clock):
    """One envelope for each of `TENANTS`."""
    envelopes = [
        builders.envelope(
            PLACED,
            eventId=str(old_events.identifier(clock.now)),
            tenant={"tenantKind": kind, "tenantId": name, "workspaceId": "main"},
        )
        for kind, name in TENANTS
    ]
    kernel.append(*envelopes)
    old_events.settle(kernel)
    return envelopes


@pytest.fixture
def history(database, lean_kernel, tmp_path):
    """The purged and the stored envelopes."""
    clock = Clock(lean_kernel.connection)
    old = deliver_to_each(lean_kernel, clock)
    archive_all(database, lean_kernel, clock, tmp_path)
    assert purge(database).left == len(old)
    return old, deliver_to_each(lean_kernel, clock)


async def test_a_replay_takes_only_its_tenant(database, lean_kernel, history):
    """From the database and from archives. Other tenants' events do not count as left alone."""
    jobs = await Jobs.open(database)
    for tenant, *own in zip(("7", "user/7", "organization/77", 'Zü/"7'), *history, strict=True):
        assert (await jobs.preview("replay", destination=BILLING, tenant=tenant)).skipped == {}
        assert await jobs.run("replay", destination=BILLING, tenant=tenant) == 2
        assert claimed(lean_kernel) == [builders.event_id_of(one) for one in own]


def test_a_client_that_ignores_the_tenant_queues_no_other(lean_kernel, history):
    """As 0.8.0 does when it resumes the job."""
    kernel, (old, young) = lean_kernel, history
    job_id = kernel.value(
        "select seapost.redelivery_start_v1('k', 'replay', %s, seapost.clock_now(), '{}', 'C',"
        " seapost.redelivery_authorize_v1('ada', 'C', null, 60, 'ada'), 'ada')",
        json.dumps({"destination": BILLING, "tenant": "organization/7"}),
    )
    ids = [builders.event_id_of(one) for one in old + young]
    kernel.run("select seapost.redelivery_step_v1(%s, 'ada', %s, %s, %s, %s)", job_id, UUID(int=0), max(ids), ids, old)
    assert claimed(kernel) == [builders.event_id_of(one) for one in (old[0], young[0])]


@pytest.mark.usefixtures("lean_kernel")
async def test_a_tenant_is_never_ignored(database):
    """A blank one, as from an unset variable, is refused. So is a job that cannot filter by it."""
    jobs = await Jobs.open(database)
    for blank in ("", " ", "user/"):
        with pytest.raises(InvalidArgument, match="tenant must have an ID"):
            await jobs.preview("replay", destination=BILLING, tenant=blank)
    for kind in ("redeliver", "reconcile", "retire"):
        with pytest.raises(InvalidArgument, match="cannot select by tenant"):
            await jobs.preview(kind, destination=BILLING, tenant="7")


def test_the_preview_states_its_selection(database, lean_kernel, capsys):
    """In a dry run, and before the confirmation."""
    own, *_ = deliver_to_each(lean_kernel, Clock(lean_kernel.connection))
    replay = ["destination", "replay", BILLING, "--dsn", database.dsn]
    assert run([*replay, "--key=7", "--dry-run"]) == 0
    assert capsys.readouterr().out.splitlines()[:2] == [
        "Selection: destination billing, all tenants, all types, any time.",
        "--key 7 names the redelivery; it is not a filter.",
    ]
    assert run([*replay, "--tenant=7", f"--type={PLACED}", "--since=2020-01-01", "--case=C", "--yes"]) == 0
    assert f"tenant organization/7, type {PLACED}, since 2020-01-01T00:00:00+00:00." in capsys.readouterr().err
    assert claimed(lean_kernel) == [builders.event_id_of(own)]
