"""NATS servers on loopback, and both sides of the transport as the runtime builds them."""

import asyncio
import itertools
import re
import subprocess
from contextlib import aclosing, asynccontextmanager

import nats
import pytest

from seapost.harness import NatsCluster, find_nats_server
from seapost.model import Acknowledged
from seapost.runtime import Endpoint, load_settings
from seapost.runtime.keys import ensure_pair
from seapost.runtime.workers.transports import factories_of
from tests.kit.eventually import eventually_async

APPLIED = Acknowledged(b'"receipt"', b'"ack"')


def servers(folder, nodes=1, config=""):
    """A server or cluster to use in `with`; skips the test without the program."""
    if find_nats_server() is None:
        pytest.skip("nats-server is not installed (Debian: apt-get install nats-server)")
    return NatsCluster(folder, nodes, config=config)


def server_version():
    """The major and minor version of the first `nats-server` on `PATH`; zeros without one."""
    if (program := find_nats_server()) is None:
        return 0, 0
    text = subprocess.run([program, "-v"], capture_output=True, text=True, check=True).stdout
    return tuple(map(int, re.search(r"(\d+)\.(\d+)", text).groups()))


class Recorder(list):
    """A receiver that acknowledges everything and lists the event IDs."""

    async def __call__(self, request):
        """Receive a request."""
        self.extend(one.event_id for one in request.deliveries)
        return [APPLIED] * len(request.deliveries)


class Deployment:
    """One destination. Its consumers trust the keys `east` and `west`, and its dispatchers the key `consumer`."""

    def __init__(self, folder, url, name="billing", **address):
        self.folder, self.url, self.name, self.address = folder, url, name, address
        for key in ("east", "west", "consumer", "stranger"):
            ensure_pair(folder / f"{key}.key", folder / f"{key}.pub")

    def settings(self, key, dsn=None, **changes):
        """The settings of a process that signs with `key`."""
        address = {"url": self.url, "consumer_key_files": [self.folder / "consumer.pub"], **self.address, **changes}
        values = {
            "workload": {"private_key_file": self.folder / f"{key}.key"},
            "receiver": {"public_key_files": [self.folder / "east.pub", self.folder / "west.pub"]},
            "destinations": {self.name: address},
        }
        return load_settings(values | ({"database": {"dsn": dsn}} if dsn else {}), environment={})

    def endpoint(self, key, **changes):
        """What the factories get."""
        settings = self.settings(key, **changes)
        return Endpoint(self.name, settings.destinations[self.name].address, settings)

    def transport(self, key="east", **changes):
        """The dispatcher's side, to use in `async with`."""
        endpoint = self.endpoint(key, **changes)
        return aclosing(factories_of(endpoint).transport(endpoint))

    @asynccontextmanager
    async def listener(self, receive, key="consumer", *, problem=None, is_ready=None, **changes):
        """The consumer's side, once it works or reports `problem`."""
        endpoint = self.endpoint(key, **changes)
        listener = factories_of(endpoint).listener(endpoint, receive, is_ready or (lambda: asyncio.sleep(0, "yes")))
        listener.start()
        try:
            await eventually_async(lambda: (problem or "works") in (listener.problem() or "works"))
            yield listener
        finally:
            await listener.aclose(0)

    @asynccontextmanager
    async def connected(self, receive, **changes):
        """A transport with a listener behind it."""
        async with self.listener(receive, **changes), self.transport(**changes) as transport:
            yield transport

    @asynccontextmanager
    async def client(self):
        """A plain NATS client."""
        client = await nats.connect(self.url.split(","), connect_timeout=20)
        try:
            yield client
        finally:
            await client.close()


async def until_reference(transport, claims, label):
    """Repeat a short call until it fails with this label; on a busy machine the first may not even connect."""
    timeouts = itertools.count(0.4, 0.4)

    async def call():
        first, *_ = await transport.deliver(claims, timeout_seconds=next(timeouts))
        assert not isinstance(first, Acknowledged)
        return first.reference.startswith(label) and first

    return await eventually_async(call, what=label)
