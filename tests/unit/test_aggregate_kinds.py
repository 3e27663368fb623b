"""Where only keys keep the order, a route refuses an inferred kind that may split one key in two."""

import pytest

import seapost
from seapost.model.errors import ContractError

pytestmark = pytest.mark.req("KEY-09")

ORDERED = seapost.Destination("books", ordered=True)
ENDPOINTS = seapost.Destination(
    "books", ordered=True, webhook=seapost.EndpointLookup(lambda _transaction, _event: None)
)


def route(destination, *declarations):
    """Route a class for each type, which may be followed by its `aggregate`."""
    application = seapost.Application("shop")
    for number, declaration in enumerate(declarations):
        name, _, kind = declaration.partition(" ")
        application.route(type(f"E{number}", (seapost.Event,), {}, type=name, aggregate=kind or None), destination)
    return application


@pytest.mark.parametrize(
    ("destination", "declarations", "advice"),
    [
        (ORDERED, ["invoice.paid@1", "invoice.payment.refunded@1"], 'E1 aggregate="invoice"[.].*="invoice.payment"'),
        (ORDERED, ["invoice.payment.refunded@1", "invoice.paid@1"], 'E0 aggregate="invoice"'),
        (ORDERED, ["paid@1 invoice", "refunded@1"], 'E1 aggregate="invoice"'),
        (ENDPOINTS, ["user.left@1 endpoint", "invoice.paid@1"], 'E1 aggregate="endpoint"'),
        (seapost.Projection("books", "1", concurrent=True), ["a.made@1", "a.b.made@1"], 'E1 aggregate="a"'),
    ],
)
def test_a_kind_that_may_split_a_key_is_refused(destination, declarations, advice):
    """The error prints both choices."""
    with pytest.raises(ContractError, match=advice):
        route(destination, *declarations)


@pytest.mark.parametrize(
    ("destination", "declarations"),
    [
        (ORDERED, ["invoice.paid@1", "invoice.payment.refunded@1 invoice"]),
        (ORDERED, ["invoice.paid@1", "invoice.payment.refunded@1 invoice.payment"]),
        (ORDERED, ["invoice.paid@1", "invoice.paid@2", "invoices.sent@1", "user.left@1"]),
        (ORDERED, ["paid@1", "paid@2"]),
        (ENDPOINTS, ["invoice.paid@1", "invoice.sent@1"]),
        ("books", ["invoice.paid@1", "invoice.payment.refunded@1", "paid@1"]),
        (seapost.Projection("books", "1"), ["invoice.paid@1", "invoice.payment.refunded@1"]),
    ],
)
def test_other_kinds_pass(destination, declarations):
    """Named and unrelated kinds do, and all kinds where keys decide no order."""
    assert len(list(route(destination, *declarations))) == len(declarations)
