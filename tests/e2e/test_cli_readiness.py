"""`/readyz` of a dispatcher process."""

import httpx
import pytest

from tests.kit.eventually import eventually
from tests.kit.serving import free_port


@pytest.mark.req("MET-05")
def test_a_dispatcher_without_access_is_alive_but_not_ready(shop):
    """Readiness names the failing operation; liveness stays, since a restart would not help."""
    port = free_port()
    with (
        shop.dispatch(f"http://127.0.0.1:{free_port()}", SEAPOST_MONITOR_PORT=str(port)) as dispatcher,
        httpx.Client(base_url=f"http://127.0.0.1:{port}", trust_env=False) as client,
    ):
        dispatcher.logged("dispatcher.started")
        eventually(lambda: client.get("/readyz").status_code == 200)
        shop.connection.execute("alter function seapost.delivery_claim_v5 rename to away")
        eventually(lambda: "claim billing: UndefinedFunction" in client.get("/readyz").json()["obstacles"])
        assert [client.get(path).status_code for path in ("/readyz", "/livez")] == [503, 200]
        shop.connection.execute("alter function seapost.away rename to delivery_claim_v5")
        eventually(lambda: client.get("/readyz").status_code == 200)
