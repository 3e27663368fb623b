"""The model with a projection: a seed for each database that it can live in, and histories that once went wrong."""

import pytest

from tests.kit.seeds import varied
from tests.operations import fold
from tests.operations.fold import Fact
from tests.operations.machine import ReadModels, play
from tests.operations.model import Sale
from tests.operations.projections import PLACES

pytestmark = pytest.mark.req("ORD-05")

A, DELIVER = Sale("a"), "deliver"
HISTORIES = {
    "a subscriber's projection passes over cancelled revisions": (
        "subscriber",
        [
            ("add_projection", {}),
            ("move", {"key": "a", "delays": [200, 60], "then": [A, DELIVER]}),
            ("cancel", {"pick": 1, "then": [DELIVER]}),
            ("prove", {"is_rebuilt": True}),
        ],
    ),
    "rejected, imported and unhandled events": (
        "consumer",
        [
            ("note", {"key": "a", "then": [A]}),
            ("add_projection", {"then": [A, DELIVER]}),
            ("sell_rejected", {"key": "a", "then": [A]}),
            ("sell_rejected", {"key": "b", "is_unusable": True, "then": [Sale("b")]}),
            ("backfill", {"has_draft": True}),
            ("prove", {"is_rebuilt": True}),
            ("cut_over", {"is_repaired": True}),
        ],
    ),
    "a projection is added after the horizon": (
        "producer",
        [
            ("note", {"key": "a", "then": [A, Sale("b", "commit", 200), DELIVER]}),
            ("pass_days", {"days": 70}),
            ("pass_days", {"days": 70, "then": [A, DELIVER]}),
            ("add_projection", {}),
            ("prove", {}),
            ("prove", {"is_rebuilt": True}),
        ],
    ),
    "an archive beyond the horizon has a delayed event": (
        "consumer",
        [
            ("append", {"then": [Sale("b", "commit", 200), DELIVER]}),
            ("pass_days", {"days": 70}),
            ("pass_days", {"days": 70}),
            ("add_projection", {}),
            ("prove", {"is_rebuilt": True}),
        ],
    ),
    "a restored producer reuses a revision": (
        "consumer",
        [
            ("add_projection", {}),
            ("repair_view", {}),
            ("restore_producer", {"lost": [A, DELIVER], "at_once": False, "then": [A, A, DELIVER]}),
            ("prove", {}),
        ],
    ),
    "separate steps, with events after the rebuild": (
        "consumer",
        [
            ("add_projection", {}),
            ("repair_view", {}),
            ("note", {"key": "a", "then": [A, DELIVER]}),
            ("cut_over_in_steps", {"meanwhile": [A, DELIVER, A], "then": [A, DELIVER]}),
        ],
    ),
    "a stream loses the last event": (
        "subscriber",
        [("add_projection", {}), ("repair_view", {}), ("lose_events", {"meanwhile": [A]}), ("prove", {})],
    ),
}


@pytest.mark.scenario
@pytest.mark.timeout(300)
@pytest.mark.parametrize("seed", range(1, len(PLACES) + 1))
def test_a_proved_projection_equals_the_committed_events(database_server, seed):
    """After any operator actions, and a last version can always be proved."""
    assert "model.teardown()" in play(database_server, varied(seed), steps=8, projection=True)


@pytest.mark.scenario
@pytest.mark.parametrize("name", HISTORIES)
def test_known_incidents_prove_nothing_wrong(database_server, name):
    """The same holds for combinations that once gave a wrong table, or no way out."""
    place, history = HISTORIES[name]
    model = ReadModels(database_server, http=False, place=place)
    try:
        model.configure(horizon_days=45)
        model.append(then=[A, DELIVER])
        for method, arguments in history:
            getattr(model, method)(**arguments)
    finally:
        try:
            model.teardown()
        finally:
            print(*model.history, sep="\n")  # noqa: T201 - pytest shows it when the test fails
    assert model.proofs >= 3


@pytest.mark.parametrize(
    ("kind", "steps"),
    [
        ("folded twice", [1, 2, 2]),
        ("folded what was not committed", [1, 2, 9]),
        ("folded early", [1, 2, 3]),
        ("proved without", [1]),
        ("folded out of order", [2, 1]),
    ],
)
def test_the_fold_refuses_a_wrong_table(kind, steps):
    """Each of its checks can fail."""
    facts, rows = [Fact(step, "a", "change") for step in range(1, 5)], [Fact(step, "a", "change") for step in steps]
    with pytest.raises(AssertionError, match=f"^{kind}:"):
        fold.verify(rows, facts, required=fold.due(facts, {3}), excused=set(), early={3})
