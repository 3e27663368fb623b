"""The manual's write freeze, through PgBouncer. From 1.26 on, that keeps each client's setting from its login."""

from contextlib import ExitStack

import pytest

from seapost.database import checkout
from seapost.database.pool import open_sync_pool
from tests.db.servers.conftest import own_server
from tests.db.servers.test_pool_recovery import fenced
from tests.kit import pgbouncer
from tests.kit.eventually import eventually
from tests.kit.server_defaults import frozen, show

__all__ = ["own_server"]
pytestmark = pytest.mark.req("F84")


def is_read_only(pool):
    """Whether the pool's next transaction is."""
    with pool.connection() as connection, connection.transaction():
        return show(connection, "transaction_read_only") == "on"


@pytest.mark.parametrize("is_server_wide", [False, True], ids=["plain-database", "plain-server"])
def test_pools_follow_both_ends_of_a_freeze(own_server, monkeypatch, is_server_wide):
    """Whether they were opened before it or during it, and whether or not a setting declares the pooler."""
    monkeypatch.setattr(checkout, "READ_ONLY_SECONDS_MAX", 0.3)
    monkeypatch.setattr(checkout, "FREEZE_CHECK_SECONDS", 0)
    direct = own_server.dsn()
    with pgbouncer.running(direct, prepared=False) as pooler, ExitStack() as stack:

        def opened():
            return [
                stack.enter_context(open_sync_pool(pooler.dsn(direct), part="a", size_max=1, behind_pooler=is_declared))
                for is_declared in (True, False)
            ]

        pools = opened()
        assert not any(map(is_read_only, pools))
        with fenced(own_server) if is_server_wide else frozen(direct):
            pooler.reconnect()
            pools += opened()
            eventually(lambda: all(map(is_read_only, pools)))
        pooler.reconnect()
        eventually(lambda: not any(map(is_read_only, pools)))
