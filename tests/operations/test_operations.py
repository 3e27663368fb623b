"""A few seeds of the model, and histories that it once failed on. `make faults` plays many more seeds."""

from uuid import uuid4

import pytest

from tests.kit.seeds import varied
from tests.operations.machine import Operations, play
from tests.operations.model import Sale
from tests.operations.oracle import Event, Oracle, Row

A, DELIVER = Sale("a"), "deliver"
HISTORIES = {
    "reminders are moved, cancelled, restored and purged": [
        ("move", {"key": "a", "delays": [200, 60], "then": [A, DELIVER]}),
        ("back_up", {"side": "producer"}),
        ("cancel", {"pick": 1}),
        ("replay", {"role": "search", "scope": "all"}),
        ("restore_producer", {"lost": []}),
        ("sell_and_cancel", {"key": "b", "then": [DELIVER]}),
    ],
    "a copy runs maintenance": [
        ("pass_days", {"days": 70, "then": [A, DELIVER]}),
        ("maintain_a_copy", {"meanwhile": [A]}),
    ],
    "the archive is lost before the purge": [
        ("archive_ahead", {}),
        ("lose_archive", {"pick": None}),
        ("pass_days", {"days": 70}),
    ],
    "an ordered consumer is restored": [("restore_consumer", {"lost": [A, A], "at_once": False, "then": [A]})],
    "the producer is restored": [("restore_producer", {"lost": [A, A, DELIVER], "then": [A]})],
    "the application and a destination are renamed": [
        ("rename_application", {"then": [A]}),
        ("rename_destination", {"role": "search"}),
        ("replay", {"role": "search", "scope": "all", "then": [A]}),
    ],
    "a delayed event is delivered and then lost": [
        ("append", {"then": [Sale("a", "commit", 200)]}),
        ("pass_days", {"days": 199}),
        ("restore_consumer", {"lost": [], "days": 1}),
    ],
    "a replay reaches past the consumer's horizon": [
        ("hold_or_release", {"side": "producer", "key": "c"}),
        ("pass_days", {"days": 70}),
        ("replay", {"role": "search", "scope": "all", "then": [A]}),
    ],
    "lost events are replayed before the reconcile": [
        ("restore_consumer", {"lost": [A, "stop"], "at_once": False}),
        ("replay", {"role": "search", "scope": "all"}),
        ("reconcile", {"then": [A, DELIVER]}),
    ],
    "the dispatcher is restarted and the consumer frozen": [
        ("restart_while_busy", {"backlog": [A, A, A]}),
        ("freeze_consumer", {"meanwhile": [A, A]}),
    ],
    "a broker loses events that are then purged": [
        ("add_stream", {"then": [A, DELIVER]}),
        ("lose_events", {"meanwhile": [A], "then": [A]}),
        ("repair_stream", {}),
        ("pass_days", {"days": 40}),
        ("wipe_broker", {"meanwhile": [A, A]}),
        ("pass_days", {"days": 40, "then": [A]}),
    ],
    "a late subscriber gives up history that is republished after a rename": [
        ("add_stream", {"then": [A, A, DELIVER]}),
        ("rename_feed", {"then": [Sale("b")]}),
        ("join_late", {}),
        ("give_up_gaps", {"then": [A]}),
        ("publish_too", {"then": [A]}),
        ("republish_history", {"option": "", "then": [A]}),
        ("start_now_and_restore", {"lost": [A]}),
    ],
    "a producer of two streams is restored": [
        ("add_stream", {"then": [A, DELIVER]}),
        ("add_second_stream", {"then": [A, DELIVER]}),
        ("restore_producer", {"lost": [A, A, DELIVER], "at_once": False, "then": [A, DELIVER]}),
        ("lose_events", {"meanwhile": [A]}),
    ],
    "a second stream overtakes a gap that hides a fork": [
        ("add_stream", {"then": [A, DELIVER]}),
        ("join_late", {}),
        ("restore_producer", {"lost": [A, DELIVER], "then": [A, DELIVER]}),
        ("add_second_stream", {"then": [A, DELIVER]}),
    ],
    "a subscriber starts now, and gets a route and a destination late": [
        ("add_stream", {"then": [A, DELIVER]}),
        ("start_now_and_restore", {"lost": [A]}),
        ("end_subscription", {"meanwhile": [A]}),
        ("repair_stream", {}),
        ("route_late", {}),
        ("repair_stream", {}),
        ("withhold_destination", {"then": [A]}),
        ("add_subscriber_destination", {"then": [A]}),
    ],
    "a producer is restored from before its first publication, and then copied": [
        ("append", {"then": ["stop"]}),
        ("add_stream", {}),
        ("restore_producer", {"lost": [A, DELIVER], "then": [A, DELIVER]}),
        ("copy_producer", {"meanwhile": [A]}),
    ],
    "a subscription with a gap ends beside a second stream": [
        ("add_stream", {"then": [A, DELIVER]}),
        ("copy_producer", {"meanwhile": [A]}),
        ("lose_events", {"meanwhile": [A], "then": [A]}),
        ("add_second_stream", {"then": [A, DELIVER]}),
        ("end_subscription", {"meanwhile": [A]}),
    ],
    "slow calls and new transports meet a restore": [
        ("slow_down", {"backlog": [A, Sale("b"), A, Sale("c", "search:reject"), Sale("b")]}),
        ("replace_transports", {"backlog": [A, Sale("b"), A]}),
        ("restore_consumer", {"lost": [A, Sale("b")], "at_once": False, "then": [A]}),
    ],
    "explained failures are restored, held and purged": [
        ("append", {"then": [Sale("b", "search:reject"), Sale("c", "billing:crash"), DELIVER]}),
        ("restore_producer", {"lost": [A, DELIVER]}),
        ("pass_days", {"days": 40}),
        ("redeliver", {"is_fixed": True, "then": [DELIVER]}),
        ("pass_days", {"days": 70}),
    ],
    "deletion meets a delay, a quarantine, a replay and a restore": [
        ("delete_instead", {"then": [Sale("b", "search:reject"), Sale("c", "commit", 60), A, DELIVER]}),
        ("pass_days", {"days": 40, "then": [A]}),
        ("replay", {"role": "search", "scope": "all"}),
        ("restore_consumer", {"lost": [A]}),
    ],
    "customers' endpoints fail between a restore and a purge": [
        ("restore_producer", {"lost": [A, DELIVER]}),
        ("notify_customers", {"keys": ["b", "a", "b"], "faults": ["raise", 410, "none", 500], "then": [DELIVER]}),
        ("pass_days", {"days": 70}),
    ],
    "ticks go on after a restore and a purge": [
        ("tick", {"then": [DELIVER]}),
        ("restore_producer", {"lost": [A, DELIVER], "days": 1}),
        ("pass_days", {"days": 70}),
        ("tick", {"then": [DELIVER]}),
    ],
    "a tick drops the one that waits, and a restore undoes the deletion policy": [
        ("back_up", {"side": "consumer"}),
        ("delete_instead", {}),
        ("pause_or_resume", {"role": "search", "command": "pause"}),
        ("tick", {"then": [DELIVER]}),
        ("tick", {"then": [DELIVER]}),
        ("restore_consumer", {"lost": []}),
    ],
    "both sides of a stream are restored, and then again without the broker": [
        ("add_stream", {"then": [A, DELIVER]}),
        ("restore_both", {"lost": [A, A], "then": [A, DELIVER]}),
        ("restore_both", {"lost": [A], "is_wiped": True, "then": [A]}),
    ],
    "runs of one key fail in the middle, and are then restored and purged": [
        ("add_route", {}),
        ("drain_one_key", {"backlog": [A, A, Sale("a", "ledger:crash"), A, Sale("a", "search:reject"), A, A]}),
        ("redeliver", {"is_fixed": True, "then": [DELIVER]}),
        ("restore_consumer", {"lost": [A, A, A], "at_once": False}),
        ("drain_one_key", {"backlog": [A, A, Sale("a", "commit", 1), A]}),
        ("pass_days", {"days": 70, "then": [A, DELIVER]}),
    ],
    "a second stream overtakes a delayed event, and then the key forks": [
        ("add_stream", {"then": [Sale("c", "commit", 20), DELIVER]}),
        ("add_second_stream", {"then": [Sale("c"), DELIVER]}),
        ("restore_both", {"lost": [Sale("c")], "then": [Sale("c")]}),
    ],
    "ended deliveries are replayed and deleted": [
        ("end_delivery", {"role": "search", "key": "a", "by_age": False}),
        ("end_delivery", {"role": "billing", "key": "a", "by_age": True}),
        ("replay", {"role": "search", "scope": "undelivered", "then": [DELIVER]}),
        ("delete_instead", {}),
        ("pass_days", {"days": 70}),
    ],
}


@pytest.mark.scenario
@pytest.mark.timeout(300)
@pytest.mark.parametrize("seed", range(1, 5))
def test_random_operator_actions_lose_nothing(database_server, seed):
    """Every committed event is applied once and in order, or reported. Odd seeds use HTTP."""
    history = play(database_server, varied(seed))
    assert "model.teardown()" in history


@pytest.mark.scenario
@pytest.mark.parametrize("name", HISTORIES)
def test_known_incidents_lose_nothing(database_server, name):
    """The same holds for combinations that once lost or reordered events, and exited with 0."""
    model = Operations(database_server, http=list(HISTORIES).index(name) % 2 == 0)
    try:
        model.configure(horizon_days=45)
        model.append(then=[A, DELIVER])
        for method, arguments in HISTORIES[name]:
            getattr(model, method)(**arguments)
    finally:
        try:
            model.teardown()
        finally:
            print(*model.history, sep="\n")  # noqa: T201 - pytest shows it when the test fails


@pytest.mark.parametrize(
    ("kind", "rows"),
    [
        ("applied twice", [(1, 1, 100), (1, 1, 100)]),
        ("never committed", [(9, 1, 900)]),
        ("altered", [(1, 1, 0)]),
        ("applied early", [(3, 3, 300)]),
        ("applied after retirement", [(4, 4, 400)]),
        ("out of order", [(2, 2, 200), (1, 1, 100)]),
        ("revision reused", [(1, 1, 100), (2, 1, 200)]),
    ],
)
def test_the_oracle_refuses_a_wrong_table(kind, rows):
    """Each of its checks can fail."""
    oracle = Oracle({"search": True})
    for step in range(1, 5):
        oracle.commit(Event(step, "a", uuid4(), day=0, due_day=int(step == 3)), ["search"])
    oracle.retire([("search", 4)])
    with pytest.raises(AssertionError, match=f"^{kind}:"):
        oracle.observe([Row("search", step, "a", revision, cents) for step, revision, cents in rows], day=0)
