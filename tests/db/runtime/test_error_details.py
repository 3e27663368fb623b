"""What a failure leaves with its attempt and in the log, with and without `log.error_details`."""

import io
from contextlib import AsyncExitStack
from logging import Formatter

import pytest
from pydantic import field_validator

import seapost
from seapost import runtime
from seapost.runtime.keys import ensure_pair
from seapost.runtime.lifecycle import development
from seapost.telemetry import logging, metrics
from seapost.telemetry.error_details import shows_details
from seapost.testing import run_until_idle
from tests.kit import archives
from tests.kit.eventually import eventually_async
from tests.kit.serving import serving

pytestmark = pytest.mark.req("SEC-17")
PLACES = ("handler", "prepare", "batch", "effect")


class Sent(seapost.Event, type="order.placed@1", producer="shop"):
    """The producer's class."""

    do: str


class Placed(seapost.Event, type="order.placed@1", producer="shop"):
    """The consumers' class, which is stricter."""

    do: str

    @field_validator("do")
    @classmethod
    def _known(cls, do):
        if do == "invalid":
            raise ValueError("ada is unknown")
        return do


class Unprintable(Exception):
    """Neither its text nor its notes can be read."""

    def __str__(self):
        raise SystemExit

    def __getattr__(self, name):
        raise SystemExit if name == "__notes__" else AttributeError


class Silent(seapost.Reject):  # noqa: D101 - a docstring would be its reason
    pass


ERRORS = {
    "reject": lambda: seapost.Reject("no billing\n address"),
    "retry": lambda: seapost.Retry("not yet"),
    "silent": Silent,
    "hostile": lambda: seapost.Reject("\0\ud800\x1b" + "é" * 10**6),
    "crash": lambda: ValueError("ada at postgresql://shop:hunter2@db"),
    "unprintable": Unprintable,
}
REASONS = {
    "reject": "no billing address",
    "retry": "not yet",
    "silent": None,
    "hostile": r"\x00\ud800\x1b" + "é" * 485 + "…",
}


def fail(event):
    """Raise what the event says."""
    error = ERRORS[event.do]()
    raise error


AT = f" at tests/db/runtime/test_error_details.py:{fail.__code__.co_firstlineno + 3}"
WITHOUT = REASONS | {"crash": f"ValueError{AT}", "unprintable": f"Unprintable{AT}", "invalid": "value_error at /do"}
WITH = REASONS | {
    "crash": f"ValueError: ada at postgresql://shop:(withheld)@db{AT}",
    "unprintable": f"Unprintable: (str() failed){AT}",
    "invalid": "Placed: Value error, ada is unknown at '/do'",
}


def stage(database, places, words):
    """Inboxes that fail in these places, and one event for each word."""
    application, inboxes = seapost.Application("shop"), {name: seapost.Inbox(name) for name in PLACES}
    application.route(Sent, *places)
    runtime.apply_routes(application, database.dsn)
    inboxes["handler"].consumer(Placed)(lambda _transaction, event: fail(event))
    inboxes["prepare"].consumer(Placed, prepare=fail)(lambda _transaction, _event, _prepared: None)
    inboxes["batch"].batch(Placed)(lambda _transaction, events: fail(events[0]))
    inboxes["effect"].effect(Placed)(fail)
    with database.connect() as connection:
        return [inboxes[name] for name in places], {do: seapost.append(connection, Sent(do=do)) for do in words}


@pytest.fixture
def log(monkeypatch):
    """Give the stream of the log. Python's logging escapes its lines, since pytest cannot report a lone surrogate."""
    original = Formatter.format
    monkeypatch.setattr(Formatter, "format", lambda self, record: ascii(original(self, record)))
    logging.configure("info", stream := io.StringIO())
    yield stream
    logging.configure()


@pytest.mark.scenario
@pytest.mark.parametrize(("over_http", "details"), [(True, True), (True, False), (False, True)])
async def test_every_kind_of_failure_is_explained(database, tmp_path, log, over_http, details):
    """The last attempt allowed keeps its text too. Nothing in a message keeps a delivery from being settled."""
    inboxes, ids = stage(database, PLACES, WITH)
    private, public = tmp_path / "private.pem", tmp_path / "public.pem"
    ensure_pair(private, public)
    common = {"database": {"dsn": database.dsn}, "log": {"error_details": details}}
    destination, operator = {"max_attempts": 1}, runtime.Operator(database.dsn)
    async with AsyncExitStack() as stack:
        if over_http:
            settings = runtime.load_settings(common | {"receiver": {"public_key_files": [public]}}, environment={})
            receiver = await stack.enter_async_context(runtime.Receiver(*inboxes, settings=settings))

            async def app(scope, receive, send):
                if scope["type"] == "http":
                    await receiver(scope, receive, send)

            destination |= {"url": await stack.enter_async_context(serving(app)), "allow_networks": ["127.0.0.1"]}
            inboxes, common = [], {"database": common["database"], "workload": {"private_key_file": private}}
        settings = runtime.load_settings(common | {"destinations": dict.fromkeys(PLACES, destination)}, environment={})
        await stack.enter_async_context(runtime.Worker(*inboxes, settings=settings))

        async def settled():
            return len((await operator.quarantine()).items) == len(PLACES) * len(ids)

        await eventually_async(settled)
    assert not shows_details()
    for do, event_id in ids.items():
        for one in (await operator.event_history(event_id, messages=True)).deliveries:
            last, where = one.attempts[-1], (do, one.delivery.destination)
            assert last.error_message == (WITH if details else WITHOUT)[do], where
            if not details and do in REASONS:
                assert last.error_traceback == type(ERRORS[do]()).__name__ + AT, where
            elif not details or do == "invalid":
                assert last.error_traceback is None, where
            elif do != "unprintable":
                assert "in fail\n    raise error" in last.error_traceback, where
                assert "test_error_details.py" in last.error_traceback.splitlines()[1], where
                assert "hunter2" not in last.error_traceback
    logging.configure()  # flushes
    assert [text in log.getvalue() for text in ("ada at", "ada is unknown", "no billing")] == [details] * 3
    assert b"no billing" not in metrics.exposition()


def test_development_and_tests_have_the_details(database, monkeypatch):
    """`seapost dev` respects an explicit setting."""
    inboxes, _ = stage(database, ["handler"], ["crash"])
    run_until_idle(database, *inboxes, attempts_max=1)
    with database.connect() as connection:
        stored = connection.execute("select error_message from seapost.outbox_delivery_errors").fetchall()
    assert stored == [(WITH["crash"],)]
    assert development._settings(database.dsn, None, ()).log.error_details
    monkeypatch.setenv("SEAPOST_LOG_ERROR_DETAILS", "false")
    assert not development._settings(database.dsn, None, ()).log.error_details


@pytest.mark.req("RET-05")
def test_archives_leave_the_text_out(database, lean_kernel, tmp_path):
    """It must go with the purge, and an earlier release must be able to read the archive."""
    lean_kernel.append_new()
    lean_kernel.retry(lean_kernel.claim_one(), reference="kept", message="ada", traceback="ada")
    archives.deliver(lean_kernel)
    [sealed] = archives.export(database, tmp_path)
    assert archives.checked(tmp_path, sealed).faults == []
    query = "select facts from seapost.archive_read_v1('event', array(select event_id from seapost.event))"
    assert ('"kept"' in (facts := lean_kernel.value(query)), '"ada"' in facts) == (True, False)
