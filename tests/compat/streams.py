"""The producer and the subscriber of the streams bundle, on the test kit's in-memory broker."""

from contextlib import closing, contextmanager
from unittest.mock import patch

from seapost.runtime import register_transport
from seapost.testing.databases import TestDatabase
from tests.kit.streams import FAST, Service, Stream


@contextmanager
def services(site):
    """Give the stream, the producer on the database `outbox`, and the subscriber on `consumer`."""
    stream = Stream(None, site.folder)
    destination = FAST | {"url": stream.url, "stream": "orders", "stream_heartbeat_seconds": 0.05}
    subscription = {"url": stream.url, "subscriber": "books", "gap_seconds": 0.3, "role": "seapost_producer"}
    subscription["public_key_files"] = [stream.public]
    settings = {
        "outbox": {"workload": {"private_key_file": stream.private}, "destinations": {"out": destination}},
        "consumer": {"subscriptions": {"orders": subscription}, "destinations": {"books": FAST}},
    }
    shop, books = (Service(None, TestDatabase(name, site.dsn(name)), values) for name, values in settings.items())
    package = register_transport.__module__.rpartition(".")[0]  # it differs between releases
    with (
        closing(shop.connection),
        closing(books.connection),
        patch(f"{package}.streaming.open_broker", lambda *_, **__: stream.broker, create=True),  # up to 0.13.0
        patch(f"{package}.transports.open_broker", lambda *_, **__: stream.broker),
    ):
        yield stream, shop, books
