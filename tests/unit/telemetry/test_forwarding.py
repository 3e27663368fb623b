"""What reaches Python's `logging`, and through it Sentry."""

import io
import json
import logging as standard
import sys
import threading
from contextlib import nullcontext
from contextvars import ContextVar
from logging.handlers import BufferingHandler
from pathlib import Path

import pytest

from seapost.telemetry import logging, relay
from seapost.telemetry.error_details import showing_details
from seapost.telemetry.log_events import LogEvent
from tests.kit.commands import finished

SENTRY = """
import json, logging, sentry_sdk
from sentry_sdk.integrations.logging import LoggingIntegration
from seapost.telemetry.error_details import showing_details
from seapost.telemetry.logging import get_logger

class Memory(sentry_sdk.Transport):
    def capture_envelope(self, envelope):
        if event := envelope.get_event():
            print(json.dumps(event))

def fail(error, event_id):
    try:
        raise error
    except Exception:
        get_logger("seapost.inbox").exception("inbox.handler_failed", consumer="billing", event_id=event_id)

sentry_sdk.init(
    "http://key@127.0.0.1/1",
    transport=Memory,
    default_integrations=False,
    integrations=[LoggingIntegration(event_level=logging.ERROR)],
)
sentry_sdk.set_tag("shop", "north")
fail(KeyError("Ada"), 1)
fail(KeyError("Ada"), 2)
with showing_details():
    fail(KeyError("Ada"), 3)
"""

_log = logging.get_logger("shop.inbox")


@pytest.fixture
def stream():
    """The JSON log."""
    logging.configure(stream=(collected := io.StringIO()))
    yield collected
    logging.configure()


@pytest.fixture
def handler(monkeypatch):
    """The application's only handler."""
    found, logger = BufferingHandler(100), standard.getLogger("shop")
    monkeypatch.setattr(logger, "handlers", [found])
    monkeypatch.setattr(logger, "propagate", False)
    return found


def _events(stream):
    return [json.loads(line)["event"] for line in stream.getvalue().splitlines()]


@pytest.mark.req("SEC-17")
@pytest.mark.parametrize("details", [False, True])
def test_a_handlers_failure_goes_to_both_logs(stream, handler, details):
    """Other records stay in the JSON log, and the exception is attached only under the setting."""
    error = KeyError("Ada")
    with showing_details() if details else nullcontext():
        _log.error(LogEvent.HANDLER_FAILED, consumer="100%s\n", event_id=7, payload="Ada", exc_info=error)
        _log.error(LogEvent.CLAIM_FAILED, exc_info=error)
    (record,) = handler.buffer
    assert (record.name, record.levelname, record.seapost["event_id"]) == ("shop.inbox", "ERROR", 7)
    assert record.getMessage() == "inbox.handler_failed consumer=100%s\\n error=KeyError event_id=7 payload=(withheld)"
    assert record.exc_info == ((KeyError, error, None) if details else None)
    assert ("Ada" in repr(vars(record))) == details
    assert _events(stream) == ["inbox.handler_failed", "dispatcher.claim_failed"]


@pytest.mark.req("F20")
@pytest.mark.usefixtures("stream")
def test_a_job_that_keeps_killing_its_worker_is_reported(handler):
    """It raises nothing, so an error tracker has no other record of it. One crash is no failure of the job."""
    _log.warning(LogEvent.LEASES_RECOVERED, destination="exports", deliveries=1)
    _log.error(LogEvent.LOST_AGAIN, destination="exports", event_ids=[7])
    (record,) = handler.buffer
    assert (record.levelname, record.seapost["event"]) == ("ERROR", "dispatcher.lost_again")


@pytest.mark.req("SEC-17")
def test_the_whole_log_can_go_to_python(stream, handler):
    """Seapost's own exceptions are described with masked credentials, and never attached."""
    logging.use_python_logging()
    with showing_details():
        _log.warning(LogEvent.CLAIM_FAILED, exc_info=OSError("postgresql://u:hunter2@db/x"))
    (record,) = handler.buffer
    assert record.getMessage() == "dispatcher.claim_failed error=OSError message=postgresql://u:(withheld)@db/x"
    assert "hunter2" not in repr(vars(record))
    assert _events(stream) == []


@pytest.mark.req("DLV-25")
async def test_a_slow_handler_does_not_hold_the_event_loop(stream, handler, monkeypatch):
    """It gets the records in order and in their context. Those beyond the queue are printed instead."""
    sending, sent, trace, seen = threading.Event(), threading.Event(), ContextVar("trace"), []
    handler.addFilter(lambda _: sending.set() or seen.append((sent.wait(10), trace.get())))
    monkeypatch.setattr(relay, "RECORDS_MAX", 2)
    logging.use_python_logging()
    for number in range(4):
        trace.set(number)
        _log.error(LogEvent.HANDLER_FAILED, event_id=number)
        sending.wait(10)
    sent.set()
    relay.RELAY.flush()
    assert seen == [(True, 0), (True, 1), (True, 2)]
    assert json.loads(stream.getvalue())["event_id"] == 3


@pytest.mark.parametrize("fault", ["no handler", "disabled", "raises"])
def test_a_record_that_python_does_not_take_stays_json(stream, handler, monkeypatch, capsys, fault):
    """It is neither lost nor printed as text."""
    if fault == "no handler":
        standard.getLogger("shop").handlers.clear()
    elif fault == "disabled":
        monkeypatch.setattr(standard.getLogger("shop.inbox"), "disabled", True)
    else:
        handler.addFilter(lambda _: 1 / 0)
    logging.use_python_logging()
    _log.error(LogEvent.HANDLER_FAILED)
    relay.RELAY.flush()
    assert (_events(stream), handler.buffer, capsys.readouterr().err) == (["inbox.handler_failed"], [], "")


@pytest.mark.req("SEC-17")
def test_sentry_gets_failures_without_any_handler(tmp_path):
    """Repeats share the template that Sentry groups by. Its SDK patches `logging` for good, hence the process."""
    pytest.importorskip("sentry_sdk")
    done = finished(Path(sys.executable), ["-c", SENTRY], folder=tmp_path, env={})
    first, second, detailed = map(json.loads, done.stdout.splitlines())
    assert first["logentry"]["message"] == second["logentry"]["message"]
    entry = first["logentry"]  # SDK 2.20 leaves the formatting to the server
    text = entry.get("formatted") or entry["message"] % tuple(entry["params"])
    assert text.startswith("inbox.handler_failed consumer=billing error=KeyError event_id=1")
    assert first["tags"] == {"shop": "north"}
    assert "Ada" not in json.dumps([first, second])  # not among the local variables either
    (raised,) = detailed["exception"]["values"]
    assert (raised["type"], raised["value"]) == ("KeyError", "'Ada'")
    assert raised["stacktrace"]["frames"][-1]["function"] == "fail"
    assert [json.loads(line)["event_id"] for line in done.stderr.splitlines()] == [1, 2, 3]
