"""One standalone server for the tests that do not disturb it."""

from uuid import uuid4

import pytest

from tests.kit.broker import Deployment, servers


@pytest.fixture(scope="session")
def nats_server(tmp_path_factory):
    """Give a server with a small `max_payload`."""
    with servers(tmp_path_factory.mktemp("nats"), config="max_payload: 64KB") as server:
        yield server


@pytest.fixture
def prefix():
    """Give a prefix for subjects and streams that no other test has."""
    return f"t{uuid4().hex}"


@pytest.fixture
def deployment(nats_server, tmp_path, prefix):
    """Give the destination `billing` on the shared server."""
    return Deployment(tmp_path, nats_server.url, nats_prefix=prefix)
