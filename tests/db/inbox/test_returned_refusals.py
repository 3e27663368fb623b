"""A handler that returns `Retry` or `Reject`, where it should have raised it, gets no receipt."""

import pytest

import seapost
from seapost import runtime
from seapost.testing import run_until_idle
from tests.kit.consumer import NAME, Ordered
from tests.kit.kernel import Kernel

RESULTS = {
    "reject": (seapost.Reject("no"), (0, 1)),
    "class": (seapost.Reject, (0, 1)),
    "list": ([None, seapost.Reject("no")], (0, 1)),
    "retry": (seapost.Retry("later", after_seconds=600), (0, 0)),
    "other": (["anything"], (1, 0)),
}


@pytest.mark.scenario(cases=2)
@pytest.mark.parametrize("kind", ["consumer", "batch", "effect", "async consumer", "async effect", "on_many"])
def test_a_returned_refusal_is_raised(database, kind):
    """Other results are still ignored."""
    inbox, destination = seapost.Inbox(NAME), NAME

    def result(event):
        one = event[0] if isinstance(event, list) else event
        return RESULTS[getattr(one, "event", one).do][0]

    async def consume(_transaction, event):
        return result(event)

    async def perform(event):
        return result(event)

    if kind == "on_many":
        projection = seapost.Projection(NAME, "1")
        projection.on_many(Ordered)(lambda _transaction, items: result(items))
        projection.register(database.connect(autocommit=True), actor="test")
        inbox, destination = projection.inbox, seapost.Destination(NAME, projection=projection.target)
    else:
        functions = {"effect": result, "async consumer": consume, "async effect": perform}
        getattr(inbox, kind.split()[-1])(Ordered)(functions.get(kind, lambda _transaction, event: result(event)))
    application = seapost.Application("shop")
    application.route(Ordered, destination)
    runtime.apply_routes(application, database.dsn)
    for name, (_, expected) in RESULTS.items():
        with database.connect() as connection:
            seapost.append(connection, Ordered(do=name), key=name, revision=1)
        drained = run_until_idle(database, inbox, attempts_max=1)
        assert (drained.acknowledged, drained.quarantined) == expected, name
        Kernel(database.connect(autocommit=True)).retire_all(NAME)  # a projection would wait at the event
