"""Deletion stops neither a worker nor, once waived, the keys of a later projection."""

import pytest

import seapost
from seapost.projections.completeness import prove
from seapost.runtime import Operator, Worker, apply_routes, maintain
from seapost.store import completeness
from tests.db.retention.test_deletion import DAY, REGISTER, deleting, inbox, remote, run_pass
from tests.db.retention.test_maintenance import policy
from tests.kit import accounts, old_events
from tests.kit.builders import BILLING
from tests.kit.clock import Clock
from tests.kit.eventually import eventually_async
from tests.kit.kernel import Kernel

__all__ = ["remote"]

pytestmark = pytest.mark.req("RET-05")


class Paid(seapost.Event, type="invoice.paid@1", producer="shop"):
    """One revision of an invoice."""


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("is_remote", [False, True])
async def test_a_refused_worker_runs_and_deletes_nothing(database, lean_kernel, remote, is_remote, capsys, tmp_path):
    """The status says so until another policy runs, or no pass has been refused for an interval."""
    kernel, clock, consumer = lean_kernel, Clock(lean_kernel.connection), remote if is_remote else database
    old_events.delivered(kernel, clock, 2)
    clock.advance(8 * DAY)
    consumer.connect(autocommit=True).execute(REGISTER)
    async with Worker(inbox(), settings=deleting(database, consumer)):
        await eventually_async(lambda: "delete_after_days is refused" in capsys.readouterr().err)
    status = await Operator(database.dsn).status()
    assert (kernel.count("event"), status.is_deletion_stalled) == (2, True)
    assert "projection orders needs the history" in status.overdue[0]
    assert kernel.value("select seapost.retention_next_border('event')") is None
    if is_remote:
        clock.advance(DAY)
    else:
        maintain(settings=policy(database, tmp_path, keep_days=30))
    assert (await Operator(database.dsn).status()).overdue == []


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize(
    ("days", "revision", "is_archived", "applied"),
    [(8, 1, False, 1), (8, "next", False, 1), (90, "next", False, 1), (90, 1, False, 0), (90, "next", True, 0)],
)
def test_a_waiver_of_deleted_history_frees_its_keys(database, tmp_path, days, revision, is_archived, applied):
    """Beyond the horizon, it passes no revision that may be yet to come, or that an archive may have."""
    kernel, application = Kernel(connection := database.connect(autocommit=True)), seapost.Application("shop")
    clock = Clock(connection)
    application.route(Paid, BILLING)
    apply_routes(application, database.dsn)

    def pay(revision):
        with connection.transaction():
            seapost.append(connection, Paid(), key="a", revision=revision, event_id=old_events.identifier(clock.now))

    old_events.split(kernel)
    pay(revision)
    old_events.settle(kernel)
    clock.advance(days * DAY)
    if is_archived:
        maintain(settings=policy(database, tmp_path, keep_days=7))
        kernel.run("select seapost.retention_set_deletion_v1(7, 'tester')")
    for _ in range(2):
        run_pass(database)
    assert (kernel.count("event"), kernel.count("archived_event")) == (0, days == 8)
    kernel.run("select seapost.retention_set_v1(30, 2, 90, 180, 'tester')")
    table = "create table public.paid (n int); grant all on public.paid to seapost_consumer"
    view = seapost.Projection("paid", "1", tables=("public.paid",), migration=table)

    @view.on(Paid)
    def count(transaction, _event, _context):
        transaction.execute("insert into public.paid values (1)")

    view.register(connection, actor="ada")
    awaited = "select revision from seapost.projection_awaited_v1('paid', '1', '{shop}', %s, '{a}', '{1}', '{3}')"
    assert kernel.value(awaited, [Paid.aggregate_kind]) == 1
    completeness.waive(connection, target=view.target, kind="archive", subjects=["deleted"], case_id="T", actor="ada")
    assert kernel.value(awaited, [Paid.aggregate_kind]) == 1 + applied
    if applied:
        pay("next" if revision == "next" else 2)
        accounts.rebuild(database, view)
        assert kernel.value("select count(*) from public.paid") == 1
        assert prove(connection, view).is_complete
