"""Settings that change at the same time all reach the routes that append reads."""

import pytest
from psycopg import IsolationLevel

from tests.kit import builders
from tests.kit.builders import BILLING, PLACED
from tests.kit.kernel import Kernel, refused

LIMIT = "select seapost.backpressure_set_v1(%s, 1, 'refuse', 0, 'tester')"
LANES = "select seapost.destination_set_fair_lanes_v1(%s, 4, 'tester')"
FLAGS = "select is_limited, is_fair from seapost.append_route where event_type = %s"


@pytest.mark.req("APP-01")
def test_concurrent_settings_both_apply(database, sessions):
    """The second change waits for the first, and then sees it."""
    kernel = Kernel(database.connect(autocommit=True))
    kernel.route()
    first, second = sessions(database)
    first.execute(LIMIT, (BILLING,))
    waiting = second.start(LANES, (BILLING,))
    second.wait_until_blocked(by=first)
    first.commit()
    waiting.result()
    second.commit()
    assert kernel.rows(FLAGS, PLACED) == [(True, True)]


@pytest.mark.req("APP-01")
def test_a_setting_from_an_old_snapshot_fails(database):
    """Its snapshot has no routes yet, so it would leave those of the first delivery set without its limit."""
    kernel, stale = Kernel(database.connect(autocommit=True)), Kernel(database.connect())
    candidate = builders.definition("1", {PLACED: [BILLING]})
    kernel.register(candidate)
    stale.connection.isolation_level = IsolationLevel.REPEATABLE_READ
    assert stale.count("append_route") == 0
    kernel.activate("1", candidate)
    with refused("40001"):
        stale.run(LIMIT, BILLING)
    stale.connection.rollback()


def test_fair_lanes_wait_for_routes_that_set_them_too(database, sessions):
    """Applying routes activates them and then sets fair lanes. A call between the two steps causes no deadlock."""
    kernel = Kernel(database.connect(autocommit=True))
    kernel.route()
    applying, operator = sessions(database)
    applying.call(lambda connection: Kernel(connection).route("2", {PLACED: [BILLING]}))
    waiting = operator.start(LANES.replace("4", "8"), (BILLING,))
    operator.wait_until_blocked(by=applying)
    applying.execute(LANES, (BILLING,))
    applying.commit()
    waiting.result()
    operator.commit()
    assert kernel.rows("select fair_lanes from seapost.append_route") == [([8],)]
