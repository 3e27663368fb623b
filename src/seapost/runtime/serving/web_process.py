"""Rules for running in the background of a web server's processes."""

import errno
import sys
import threading
from collections.abc import Callable, Generator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from typing import Final

from seapost.dispatcher.liveness import LoopStatus
from seapost.model.errors import InvalidSetting
from seapost.runtime.serving.sockets import base_url
from seapost.telemetry.log_events import LogEvent
from seapost.telemetry.logging import get_logger

RETRY_SECONDS: Final = 0.5

_LOG: Final = get_logger("seapost.monitor")


def refuse_green_thread(name: str) -> None:
    """Greenlets share one thread, so every request would see this event loop, and Django would refuse its queries."""
    patcher = sys.modules.get("gevent.monkey")
    if patcher and patcher.is_module_patched("threading") and threading.current_thread() is not threading.main_thread():
        raise InvalidSetting(
            f"A {name} cannot run in a thread or greenlet under gevent, where its event loop would break the requests. "
            f"Run it as a separate process without monkey patching, with {name}(...).run()."
        )


@contextmanager
def shared_monitoring(
    host: str, port: int, progress: Callable[[], Sequence[LoopStatus]], obstacles: Callable[[], Sequence[str]]
) -> Generator[None]:
    """Like `monitoring`, for processes that have the same settings: one listens, and the others wait for the port."""
    from seapost.runtime.serving.monitor import monitoring  # noqa: PLC0415 - loads an HTTP server

    stopped = threading.Event()

    def start() -> None:
        bound = server.enter_context(monitoring(host, port, progress, obstacles))
        _LOG.info(LogEvent.SERVER_STARTED, address=base_url(host, bound))

    def retry() -> None:
        while not stopped.wait(RETRY_SECONDS):
            with suppress(InvalidSetting):
                start()
                return

    with ExitStack() as server, ExitStack() as waiting:
        try:
            start()
        except InvalidSetting as error:
            if getattr(error.__cause__, "errno", None) != errno.EADDRINUSE:
                raise
            _LOG.warning(LogEvent.MONITOR_PORT_IN_USE, address=base_url(host, port), retry_seconds=RETRY_SECONDS)
            thread = threading.Thread(target=retry, name="seapost-monitor-retry", daemon=True)
            thread.start()
            waiting.callback(thread.join)
            waiting.callback(stopped.set)
        yield
