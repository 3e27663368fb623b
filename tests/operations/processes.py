"""A dispatcher and its consumers, run in a background thread so that commands can run beside them."""

import asyncio
from collections.abc import Callable, Sequence
from contextlib import AbstractAsyncContextManager
from pathlib import Path
from threading import Thread

from seapost import Inbox
from seapost.runtime import Receiver, Worker, load_settings
from seapost.runtime.keys import ensure_pair
from tests.kit.serving import serving

SECONDS_MAX = 60
HOUR = 3_600
DESTINATION = {
    "lanes": 1,
    "breaker_failures": 1_000,
    "sweep_seconds": 0.01,
    # A failed delivery waits for `retry-now` or the next day, so that no outcome depends on real time.
    "backoff_min_seconds": HOUR,
    "backoff_base_seconds": HOUR,
    "backoff_max_seconds": HOUR,
}


class Processes:
    """Over HTTP the consumers can stop while the dispatcher runs. In process, both stop together."""

    def __init__(self, folder: Path, *, http: bool, error_details: bool = False) -> None:
        self.error_details = error_details
        self._loop = asyncio.new_event_loop()
        self._thread = Thread(target=self._loop.run_forever, daemon=True)
        self._thread.start()
        self._running = {}
        self.keys = folder / "private.pem", folder / "public.pem"
        self._url = self._receiver = None
        self.streams: dict[str, dict] = {}
        """The settings of the stream destinations."""

        async def receive(scope, receive, send) -> None:
            if scope["type"] == "http":
                await self._receiver(scope, receive, send)

        ensure_pair(*self.keys)
        if http:
            self._url = self.enter("server", serving(receive))

    @property
    def is_dispatching(self) -> bool:
        """Whether the dispatcher runs."""
        return "dispatcher" in self._running

    def start(self, inboxes: Sequence[Inbox], producer: str, consumer: str) -> None:
        """Start whatever is not running."""
        values = {"database": {"dsn": producer}, "dispatcher": {"poll_seconds": (0.005, 0.01, 0.05)}}
        values["workload"] = {"private_key_file": self.keys[0]}
        consuming = {"consumer": {"dsn": consumer, "pool_size": 2}, "log": {"error_details": self.error_details}}
        destination = DESTINATION
        if self._url is None:
            values |= consuming
        else:
            destination = destination | {"url": f"{self._url}/seapost/v1/deliveries", "allow_networks": ["127.0.0.1"]}
            if "receiver" not in self._running:
                settings = load_settings(consuming | {"receiver": {"public_key_files": self.keys[1:]}}, environment={})
                self._receiver = self.enter("receiver", Receiver(*inboxes, settings=settings))
        if not self.is_dispatching:
            values["destinations"] = {inbox.destination: destination for inbox in inboxes} | self.streams
            local = () if self._url else inboxes
            self.enter("dispatcher", Worker(*local, settings=load_settings(values, environment={})))

    def stop_dispatcher(self) -> None:
        """Close every connection to the producer's database."""
        self.stop("dispatcher")

    def stop_consumers(self) -> None:
        """Close every connection to the consumers' database."""
        self.stop("receiver" if self._url else "dispatcher")

    def stop_all(self) -> None:
        """Stop every process."""
        for name in ("views", "subscriber", "dispatcher", "receiver", "server"):
            self.stop(name)

    def close(self) -> None:
        """Stop the processes and their thread."""
        self.stop_all()
        self._wait(self._loop.shutdown_default_executor())
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()

    def call(self, function: Callable):
        """Call a function between the steps of the processes."""

        async def call():
            return function()

        return self._wait(call())

    def enter(self, name: str, manager: AbstractAsyncContextManager):
        """Start a process."""
        entered = self._wait(manager.__aenter__())
        self._running[name] = manager
        return entered

    def stop(self, name: str) -> None:
        """Stop a process if it runs."""
        if manager := self._running.pop(name, None):
            self._wait(manager.__aexit__(None, None, None))

    def _wait(self, coroutine):
        return asyncio.run_coroutine_threadsafe(coroutine, self._loop).result(SECONDS_MAX)
