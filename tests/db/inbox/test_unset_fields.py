"""What a handler may ask about the fields that were set."""

import pytest

import seapost
from seapost.testing import run_until_idle


class Edited(seapost.Event, type="customer.edited@1"):
    """Has a default that its producer may not have meant."""

    name: str | None = None
    plan: str = "free"


class Copied(Edited, type="customer.copied@1", partial=False):
    """Says that the difference does not matter."""


@pytest.mark.scenario(cases=5)
@pytest.mark.req("APP-03")
@pytest.mark.filterwarnings("ignore:A consumer of")
@pytest.mark.parametrize(
    ("kind", "ask", "expected"),
    [
        (Edited, lambda event: event.model_dump(exclude_unset=True), None),
        (Edited, lambda event: event.model_dump_json(exclude_unset=True), None),
        (Edited, lambda event: event.model_fields_set, None),
        (Edited, lambda event: event.model_dump(), {"name": "Bob", "plan": "free"}),
        (Edited, lambda _: Edited(name="own").model_dump(exclude_unset=True), {"name": "own"}),
        (Edited, lambda _: Edited(plan="pro").model_dump(exclude_unset=True), {"plan": "pro"}),
        (Edited, lambda event: event.model_dump(exclude_unset=True, exclude={"plan"}), {"name": "Bob"}),
        (Edited, lambda event: event.model_dump(exclude_unset=True, include={"name"}), {"name": "Bob"}),
        (Edited, lambda event: event.model_dump(exclude_unset=True, exclude_defaults=True), {"name": "Bob"}),
        (Copied, lambda event: event.model_dump(exclude_unset=True), {"name": "Bob", "plan": "free"}),
    ],
)
def test_a_handler_cannot_take_a_default_for_a_set_field(database, kind, ask, expected):
    """It would write that default over a stored value."""
    shop, crm, answers = seapost.Application("shop"), seapost.Inbox("crm", max_attempts=1), []
    shop.route(kind, crm)
    crm.consumer(kind)(lambda _transaction, event: answers.append(ask(event)))
    database.route(shop)
    with database.connect() as connection:
        seapost.append(connection, kind(name="Bob"))
    drained = run_until_idle(database, crm)
    assert (answers, drained.quarantined) == (([expected], 0) if expected else ([], 1))
