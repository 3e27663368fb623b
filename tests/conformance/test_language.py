"""Deferred annotations and template strings."""

import pytest

import seapost
from seapost.database.statement_monitor import text_of
from seapost.inbox.transactions.stray_writes import is_write
from tests.conformance.inbox_rig import rig_of
from tests.kit.consumer import Ordered

ANNOTATED = """
def handle(transaction: psycopg.Connection[Row], event: Ordered) -> Absent | None: ...
def effect(event: Ordered, received: Received): ...
def prepared(transaction: Connection, event: Ordered, prepared: Quote): ...
def swapped(order: Ordered, transaction: Connection): return order.note
"""


def test_annotations_may_name_types_that_do_not_exist_at_run_time():
    """Those that do exist still reveal swapped parameters."""
    exec(ANNOTATED, made := {"Ordered": Ordered})  # noqa: S102
    seapost.Inbox("a").consumer(Ordered)(made["handle"])
    seapost.Inbox("a").batch(Ordered)(made["handle"])
    seapost.Inbox("a").effect(Ordered)(made["effect"])
    seapost.Inbox("a").consumer(Ordered, prepare=made["effect"])(made["prepared"])
    seapost.EndpointLookup(made["handle"], on_gone=made["handle"])
    with pytest.warns(UserWarning, match="wrong parameter"):
        seapost.Inbox("a").consumer(Ordered)(made["swapped"])


@pytest.mark.parametrize("kind", ["psycopg", "psycopg-async", "django", "django-client-binding"])
async def test_a_template_string_counts_as_any_other_query(kind, database):
    """Plain ones share a transaction, and a parameter reaches no other event."""
    async with rig_of(kind, database) as rig, rig.started(concurrency=1):
        rig.acts["apply"] = lambda handle: handle.sql(t"select {'; commit'}")
        state = await rig.warm_up()
        for text in (
            t"select set_config('app.tenant', {'acme'}, false)",
            t"select set_config({'app.tenant'}, 'acme', {False})",
            t"{t'set':q} {'app':i}.tenant = {'acme':l}",
        ):
            rig.acts["set"] = lambda handle, text=text: handle.sql(text)
            claims = [rig.claim("set") for _ in range(6)]
            assert await rig.deliver(claims) == ["applied"] * 6
            assert rig.effects(claims, "state") == [state] * 6, text


def test_values_stay_out_of_the_observed_text():
    """Django's guard of other databases reads the same text."""
    assert text_of(t"select {'secret'}, {1:b} from {'a':i}") == 'select %s, %s from "a"'
    assert [is_write(text) for text in (t"select {'into'}", t"delete from {'a':i}")] == [False, True]
