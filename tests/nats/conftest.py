"""One standalone server for the tests that do not disturb it."""

from uuid import uuid4

import pytest

from seapost.transport.nats import cloudevents, connection, listener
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
def deployment(nats_server, tmp_path, prefix, monkeypatch):
    """Give the destination `billing` on the shared server, whose slow answers must not count as an outage."""
    monkeypatch.setattr(connection, "API_SECONDS", 20)
    monkeypatch.setattr(cloudevents, "PUBLISH_SECONDS", 20)
    monkeypatch.setattr(listener, "RECONNECT_SECONDS", 20)
    return Deployment(tmp_path, nats_server.url, nats_prefix=prefix)
