"""A site's visitors get no metrics from its receiver."""

import socket

import httpx
import pytest
from fastapi import FastAPI
from fastapi.testclient import TestClient

from seapost.runtime import Receiver, load_settings
from tests.kit.consumer import Script, scripted_inbox
from tests.kit.serving import free_port

pytestmark = pytest.mark.req("SEC-17")


def settings_of(database, **more):
    """Those of a receiver without keys."""
    return load_settings({"database": {"dsn": database.dsn}, "receiver": {"unauthenticated": True}, **more})


@pytest.mark.parametrize(("prefix", "status"), [("/events", 404), ("", 404), (None, 200)])
def test_only_a_receiver_that_is_served_alone_has_the_route(database, prefix, status):
    """The probes answer either way."""
    app = receiver = Receiver(scripted_inbox(Script()), settings=settings_of(database))
    if prefix is not None:
        app = FastAPI(lifespan=receiver.lifespan)
        app.mount(prefix, receiver)
    with TestClient(app) as client:
        found = [client.get(f"{prefix or ''}/{path}").status_code for path in ("metrics", "livez", "readyz")]
    assert found == [status, 200, 200]


async def test_a_mounted_receiver_has_them_on_a_port_of_its_own(database):
    """It leaves `monitor.port` to a worker that has the same settings."""
    ports = {"monitor_port": free_port()}, {"port": free_port()}
    settings = settings_of(database, receiver={"unauthenticated": True, **ports[0]}, monitor=ports[1])
    async with httpx.AsyncClient(trust_env=False) as client, Receiver(scripted_inbox(Script()), settings=settings):
        assert "seapost_" in (await client.get(f"http://127.0.0.1:{ports[0]['monitor_port']}/metrics")).text
        socket.create_server(("127.0.0.1", ports[1]["port"])).close()
