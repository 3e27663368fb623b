"""Runs the services that exist from release 0.2.0 on, for the writers and the tests."""

import asyncio
import socket
from contextlib import contextmanager

from oceanway.client import Client
from tests.kit import commands
from tests.kit.eventually import eventually, eventually_async
from tests.kit.serving import free_port
from tests.kit.webhooks import OLD, endpoint, status


def dispatch_parcels(site, *, until, **env):
    """Dispatch the tracking application's events until a condition holds, and return the webhook's requests."""

    async def run():
        async with endpoint(status(200)) as (url, requests):
            partner = {"URL": url, "ALLOW_NETWORKS": "127.0.0.0/8", "WEBHOOK_SECRETS": OLD}
            env.update({f"SEAPOST_DESTINATIONS_PARTNER_{name}": value for name, value in partner.items()})
            line = "dispatch --app tracking:moves --destination moves --destination partner"
            with site.start(line, **env) as dispatcher:
                try:
                    await eventually_async(until, what="the parcels' deliveries")
                except AssertionError as error:
                    error.add_note("".join(dispatcher.stderr))
                    raise
        return requests

    return asyncio.run(run())


def _listens(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextmanager
def oceanway_api(site):
    """Run `oceanway api`, kill it after the block, and give a function that makes a client for a key."""
    port, program = free_port(), commands.PROGRAM.with_name("oceanway")
    url = site.env["OCEANWAY_API_URL"] = f"http://127.0.0.1:{port}"
    with commands.Running("api", "--port", str(port), folder=site.folder, env=site.env, program=program) as api:
        try:
            eventually(lambda: _listens(port), what="the API's start", deadline_seconds=90)
        except AssertionError as error:
            error.add_note("".join(api.stderr))
            raise
        yield lambda key: Client(url, key)
