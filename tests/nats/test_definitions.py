"""A consumer obtains an unknown delivery set through the broker."""

import pytest

from tests.kit.restores import site

__all__ = ["site"]
pytestmark = [pytest.mark.req("REF-11"), pytest.mark.usefixtures("deployment")]


async def test_new_routes_need_no_step_at_the_consumer(site, nats_server, prefix):
    """The request with the definition is an ordinary signed one."""
    await site.deliver_under_new_routes(url=nats_server.url, nats_prefix=prefix)
    assert site.sql(site.consumer, "select count(*) from seapost.delivery_set_copies") == [(2,)]
