"""A write freeze of the consumer's database alone, while its producer goes on delivering."""

import httpx

from tests.kit.eventually import eventually, eventually_row
from tests.kit.server_defaults import frozen

DEFERRALS = "select 1 from seapost.delivery_attempt_finish where error_code = 'deferred'"


def test_a_frozen_consumer_uses_up_no_attempt(shop):
    """The receiver connected before the freeze, and one counted failure would quarantine the event."""
    with shop.serve() as receiver:
        address = receiver.logged("server.started")["address"]

        def readiness():
            return httpx.get(f"{address}/readyz", trust_env=False).status_code

        assert readiness() == 200
        with shop.dispatch(address, SEAPOST_DESTINATIONS_BILLING_MAX_ATTEMPTS="1"):
            with frozen(shop.consumer.dsn):
                eventually(lambda: readiness() == 503)
                [event_id] = shop.append("first")
                eventually_row(shop.connection, DEFERRALS, ())
                assert shop.invoices.execute("select from public.invoice").rowcount == 0
            shop.wait(event_id, "acknowledged")
        eventually(lambda: readiness() == 200)
