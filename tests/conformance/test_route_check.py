"""A process that only appends reports the routes that the database lacks, through every driver."""

import pytest

import seapost
from seapost import runtime
from tests.conformance.test_append import Counted

SHOWN = "select kind, destination, events from seapost.delivery_set_differences_v2()"


def release(*destinations, name="shop"):
    """An application that routes `Counted`."""
    application = seapost.Application(name)
    application.route(Counted, *destinations)
    return application


@pytest.mark.scenario(cases=7)
@pytest.mark.req("SET-07")
def test_a_route_that_only_an_appender_knew_is_named_as_missed(make, bare_shop):
    """A rollback does not lose the report, and concurrent appends neither wait nor fail for it."""
    first, second = make(), make()
    if not first.kind.refuses_autocommit:
        pytest.skip("plain SQL has no application")
    runtime.apply_routes(release("stock"), bare_shop.database.dsn)
    new = release("stock", "billing")
    with first.transaction(then="rollback"):
        first.append(Counted(n=0))
        first.append(Counted(n=0))
    with first.transaction("isolation level repeatable read"):
        first.append(Counted(n=1))
        with second.transaction():
            second.execute("set local lock_timeout = '5s'")
            second.append(Counted(n=2))
        first.append(Counted(n=3))
    assert bare_shop.kernel.rows(SHOWN) == [("unapplied", "billing", 3)]
    runtime.apply_routes(new, bare_shop.database.dsn)
    with first.transaction():
        first.append(Counted(n=4))
    assert bare_shop.kernel.rows(SHOWN) == [("missed", "billing", 3)]
