"""These tests change the server's configuration, so they share a server of their own."""

import pytest

from tests.kit.standby import absent_standby, synchronous_server


@pytest.fixture(scope="session")
def database_server():
    """Replace the shared server for this folder."""
    with synchronous_server() as server:
        yield server


@pytest.fixture
def assert_replays_wait(database_server):
    """Run each named step twice, and require that the server makes its second run wait for the standby."""

    def check(**steps):
        did_not_wait = []
        with absent_standby(database_server.dsn()) as waits:
            for name, step in steps.items():
                step()
                before = len(waits)
                step()
                if len(waits) == before:
                    did_not_wait.append(name)
        assert did_not_wait == []

    return check
