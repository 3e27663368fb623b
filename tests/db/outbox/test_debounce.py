"""One transaction that uses a name many times."""

from datetime import UTC, datetime, timedelta

import pytest

from tests.kit import builders
from tests.kit.kernel import refused

pytestmark = pytest.mark.req("DLY-02")

LATER = datetime.now(UTC) + timedelta(days=1)
BUFFERS = """select sum(pg_stat_get_xact_blocks_fetched(oid))::int from pg_class
    where relnamespace = 'seapost'::regnamespace"""


def append(kernel, name, envelope=None, *, replace=False):
    """Append under a name; return what became of its previous event."""
    call = "select seapost.outbox_append_named_v1(%s, %s, %s, %s)"
    return kernel.value(call, envelope or builders.envelope(), name, LATER, replace)


def replace(kernel, name, envelope=None):
    """The same, in place of a waiting event."""
    return append(kernel, name, envelope, replace=True)


def cancel(kernel, name):
    """The answer of a cancellation."""
    return kernel.value("select seapost.outbox_cancel_v1(p_name => %s)", name)


@pytest.mark.parametrize(
    "setting", ["", "set constraints all immediate", "set local session_replication_role = replica"]
)
def test_each_call_sees_the_one_before(lean_kernel, setting):
    """Also after a rollback to a savepoint, and in the next transaction."""
    kernel, last = lean_kernel, builders.envelope()
    with kernel.connection.transaction():
        kernel.run(setting or "select")
        assert [cancel(kernel, "n"), append(kernel, "n"), replace(kernel, "n")] == ["not_found"] * 2 + ["cancelled"]
        assert [cancel(kernel, "n"), append(kernel, "n")] == ["cancelled", "already_cancelled"]
        with refused("SP002", "has this name"), kernel.connection.transaction():
            append(kernel, "n")
        with kernel.connection.transaction(force_rollback=True):
            replace(kernel, "n")
            kernel.run("set constraints all immediate")
        assert [replace(kernel, "n", last) for _ in range(2)] == ["cancelled"] * 2
    latest = kernel.rows("select event_id from seapost.named_event where is_latest")
    assert latest == kernel.rows("select event_id from seapost.delivery_ready") == [(builders.event_id_of(last),)]
    assert (cancel(kernel, "n"), kernel.count("delivery_ready"), kernel.count("name_turn")) == ("cancelled", 0, 0)


@pytest.mark.scenario
@pytest.mark.parametrize(
    ("before", "calls"),
    [((), (replace,)), ((), (cancel,)), ((append,), (cancel,)), ((), (cancel, append))],
    ids=["replace", "cancel nothing", "cancel again", "cancel and append"],
)
def test_a_late_call_reads_no_more_than_an_early_one(lean_kernel, before, calls):
    """Two names take turns. The statistics say that the tables are empty, and the commit is linear too."""
    kernel = lean_kernel
    kernel.run("analyze")

    def buffers(steps, times):
        start = kernel.value(BUFFERS)
        for name in "ab" * times:
            for step in steps:
                step(kernel, name)
        return kernel.value(BUFFERS) - start

    with kernel.connection.transaction():
        buffers(before, 1)
        _, early, _, late = (buffers(calls, times) for times in (200, 25, 400, 25))
        assert late <= 1.3 * early
        start = kernel.value(BUFFERS)
        kernel.run("set constraints all immediate")
        assert kernel.value(BUFFERS) - start < 10 * 1_300
