"""A site's visitors get no metrics from its receiver."""

import httpx
import pytest
from fastapi import FastAPI
from fastapi.testclient import TestClient

from seapost.runtime import Receiver, Worker, load_settings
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


async def test_a_mounted_receiver_has_them_on_the_monitor_port(database):
    """That port also answers for a worker of the same process, which started too late to get it."""
    settings, inbox = settings_of(database, monitor={"port": (port := free_port())}), scripted_inbox(Script())
    client = httpx.AsyncClient(base_url=f"http://127.0.0.1:{port}", trust_env=False)
    async with client, Receiver(inbox, settings=settings).lifespan():
        assert "seapost_" in (await client.get("/metrics")).text
        assert (await client.get("/readyz")).status_code == 200
        assert (await client.get("/livez")).json()["loops"] == []
        async with Worker(inbox, settings=settings).lifespan():
            assert (await client.get("/livez")).json()["loops"]
