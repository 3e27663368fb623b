"""`ingest` appends the event of a foreign message once, in the caller's transaction, with every driver."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import UTC, datetime, timedelta
from uuid import UUID, uuid4

import psycopg
import pydantic
import pytest
from fastapi.testclient import TestClient
from standardwebhooks import Webhook

import seapost
from seapost.adapters import asyncpg, django, sqlalchemy
from seapost.runtime import apply_routes
from tests.kit import builders
from tests.kit.documents import ROOT, PageRun
from tests.kit.drivers import asyncpg_drivers, django_drivers, psycopg_drivers, sqlalchemy_drivers
from tests.kit.drivers.base import Producer
from tests.kit.drivers.catalogue import DRIVERS
from tests.kit.eventually import eventually_row
from tests.kit.streams import Changed

EVENTS = "select event_id, aggregate_revision from seapost.event order by created_at"
FAIL_AT_COMMIT = """
create function public.fail() returns trigger language plpgsql as $$ begin raise 'at commit'; end $$;
create constraint trigger fail after insert on seapost.ingested_message initially deferred
for each row execute function public.fail()
"""


def _release(base=None, **fields):
    """`Changed`, or a part of it, as another release declares it."""
    if base:
        return pydantic.create_model("Part", __base__=base, **fields)
    keywords = {"type": Changed.event_type, "producer": "shop"}
    return pydantic.create_model("Changed", __base__=seapost.Event, __cls_kwargs__=keywords, step=int, **fields)


def _outcome(connection, event, message_id="m", **options):
    try:
        with connection.transaction():
            return (
                "new" if seapost.ingest(connection, event, source="s", message_id=message_id, **options) else "repeat"
            )
    except seapost.EventConflict:
        return "conflict"


@pytest.fixture
def connection(database):
    """A connection in autocommit mode to a database that routes `Changed`."""
    application = seapost.Application("shop")
    application.route(Changed, "books")
    apply_routes(application, database.dsn)
    with psycopg.connect(database.dsn, autocommit=True) as opened:
        yield opened


@pytest.mark.req("STR-06")
def test_every_driver_ingests_a_message_once(database, connection, monkeypatch):
    """A rollback forgets the message, a repeat takes no revision, and other content is an error."""
    monkeypatch.setattr(psycopg_drivers, "append", seapost.ingest)
    monkeypatch.setattr(psycopg_drivers, "append_async", seapost.ingest_async)
    monkeypatch.setattr(sqlalchemy_drivers, "append", sqlalchemy.ingest)
    monkeypatch.setattr(sqlalchemy_drivers, "append_async", sqlalchemy.ingest_async)
    monkeypatch.setattr(asyncpg_drivers, "append_async", asyncpg.ingest_async)
    monkeypatch.setattr(django_drivers, "append", django.ingest)
    stored = []
    for name in sorted(DRIVERS.keys() - {"sql"}):
        options = {"source": name, "message_id": "evt_1", "key": "a", "revision": "next"}
        with closing(Producer(DRIVERS[name], database.dsn, role="seapost_producer")) as producer:
            with producer.transaction(then="rollback"):
                assert producer.append(Changed(step=0), **options)
            with producer.transaction():
                stored.append((producer.append(Changed(step=1), **options), len(stored) + 1))
            with producer.transaction():
                assert producer.append(Changed(step=1), **options) is None
            with pytest.raises(seapost.EventConflict), producer.transaction():
                producer.append(Changed(step=2), **options)
            with producer.transaction():
                assert producer.append(Changed(step=2), compare_content=False, **options) is None
                assert producer.append(_release(more=(int, 0))(step=1), **options) is None
    assert connection.execute(EVENTS).fetchall() == stored


@pytest.mark.req("STR-06")
def test_any_message_id_works_and_a_concurrent_repeat_waits(database, connection):
    """IDs are compared exactly, however long or odd they are."""
    ids = ["a", "A", "a ", "\x00", "\ud800", "é", "e\u0301", "x" * 100_000, b"\xff", -17, uuid4()]
    with connection.transaction():
        assert all(seapost.ingest(connection, Changed(step=1), source="s", message_id=one) for one in ids)
        for one in (*ids, "-17"):
            assert seapost.ingest(connection, Changed(step=1), source="s", message_id=one) is None
        for source, one in (("s", ""), ("s", None), ("s", True), ("s", 1.5), ("s", 10**5000), ("", "a"), ("\x00", "a")):
            with pytest.raises(seapost.ContractError, match=r"message_id|source"):
                seapost.ingest(connection, Changed(step=1), source=source, message_id=one)
    with pytest.raises(seapost.AppendOutsideTransaction):
        seapost.ingest(connection, Changed(step=1), source="s", message_id="b")
    with psycopg.connect(database.dsn) as first, psycopg.connect(database.dsn) as second, ThreadPoolExecutor() as pool:
        assert seapost.ingest(first, Changed(step=1), source="s", message_id="b")
        repeat = pool.submit(seapost.ingest, second, Changed(step=1), source="s", message_id="b")
        eventually_row(
            connection, "select true from pg_locks where not granted and pid = %s", (second.info.backend_pid,)
        )
        first.commit()
        assert repeat.result() is None
    assert len(connection.execute(EVENTS).fetchall()) == len(ids) + 1


@pytest.mark.req("STR-06")
def test_a_repeat_may_differ_in_what_a_release_added_or_removed(connection):
    """In both directions of a rolling deploy, and at any depth; every other difference stays a conflict."""
    old_part, new_part = _release(seapost.EventPart, n=int), _release(pydantic.BaseModel, n=int, unit=(str, "kg"))
    shared = {"note": (str | None, None), "size": (int, 1), "tags": (dict[str, int], {})}
    old = _release(parts=dict[int, list[old_part]], **shared)
    generated = (UUID, pydantic.Field(default_factory=uuid4))
    new = _release(parts=dict[int, list[new_part]], **shared, currency=(str, "EUR"), seen=generated)
    message = {"step": 1, "parts": {7: [{"n": 1}, {"n": 2}]}, "note": "a", "size": 2, "tags": {"a": 1}}
    for first, second in ((old, new), (new, old)):
        name = str(uuid4())
        assert [_outcome(connection, kind(**message), name) for kind in (first, second)] == ["new", "repeat"]
        assert _outcome(connection, second(**message), name, key="k", revision=1) == "conflict"
        changes = [{"note": None}, {"size": 1}, {"tags": {}}, {"tags": {"a": 1, "b": 1}}, {"step": 2}]
        for change in (*changes, {"parts": {7: [{"n": 1}]}}, {"parts": {7: [{"n": 1}, {"n": 3}]}}):
            assert _outcome(connection, second(**message | change), name) == "conflict", change
    assert _outcome(connection, old(**message)) == "new"
    assert [_outcome(connection, new(**message, currency=one)) for one in ("EUR", "USD")] == ["repeat", "conflict"]

    either = _release(part=old_part | _release(seapost.EventPart, n=int, card=str))
    parts = [{"n": 1, "card": "x"}, {"n": 1}]
    assert [_outcome(connection, either(step=1, part=part), "union") for part in parts] == ["new", "conflict"]


class Charge(seapost.EventPart):
    """Has only the fields that the others share."""

    n: int


class Refund(Charge):
    """Differs by a field with a default."""

    refunded: bool = True


@pytest.mark.req("STR-06")
def test_a_default_that_tells_union_members_apart_is_content(connection):
    """Alone and in a list. Where no other member fits, it is still taken for a field that a release has added."""
    for name, kind, wrap in (("one", Charge | Refund, lambda x: x), ("many", list[Charge | Refund], lambda x: [x])):
        hook = _release(part=kind)
        sent = [hook(step=1, part=wrap(part(n=1))) for part in (Charge, Charge, Refund)]
        assert [_outcome(connection, one, name) for one in sent] == ["new", "repeat", "conflict"]
    assert _outcome(connection, _release(part=Charge)(step=1, part=Charge(n=1)), "added") == "new"
    later = _release(part=Refund | _release(seapost.EventPart, card=str))
    assert _outcome(connection, later(step=1, part=Refund(n=1)), "added") == "repeat"


@pytest.mark.req("STR-06")
def test_an_added_field_is_recognized_after_the_event_is_purged(connection):
    """Only the digest is left."""
    assert _outcome(connection, _release(size=(int, 1))(step=1)) == "new"
    with connection.transaction():
        connection.execute("set local session_replication_role = replica; delete from seapost.event")
    new = _release(currency=(str, "EUR"), size=(int, 1), unit=(str, "kg"))
    repeats = [new(step=1), new(step=1, size=2), new(step=1, unit="g"), new(step=2)]
    assert [_outcome(connection, one) for one in repeats] == ["repeat", "conflict", "conflict", "conflict"]


@pytest.mark.req("STR-06")
def test_sql_refuses_an_envelope_that_is_not_canonical(kernel):
    """At both guard levels, and the message is not remembered."""
    ingest, envelope = "select seapost.outbox_ingest_v2('s', 'm', %b)", builders.envelope()
    kernel.route()
    with pytest.raises(psycopg.Error, match="canonical"):
        kernel.run(ingest, envelope + b" ")
    assert kernel.value(ingest, envelope) == builders.event_id_of(envelope)


@pytest.mark.req("STR-06")
def test_the_handler_of_the_guide_answers_2xx_only_for_what_is_stored(database, connection, tmp_path, monkeypatch):
    """Each row of the guide's table."""
    monkeypatch.setenv("PAYMENTS_SECRET", secret := "whsec_" + "c2VjcmV0" * 4)
    with PageRun(ROOT / "docs/events/webhooks.md", tmp_path, database.dsn) as page:
        page.run("Receive webhooks")

    def post(name, body, *, age=timedelta(0), key=secret):
        moment = datetime.now(UTC) - age
        signature = Webhook(key).sign(name, moment, body)
        headers = {
            "webhook-id": name,
            "webhook-timestamp": str(int(moment.timestamp())),
            "webhook-signature": signature,
        }
        return client.post("/hooks/payments", content=body, headers=headers).status_code

    odd = rb'{"id": 9007199254740993, "name": "\u0000"}'
    with TestClient(page.names["api"]) as client:
        assert post("a", odd) == 503  # not routed
        page.names["shop"].route(Changed, "books")
        apply_routes(page.names["shop"], database.dsn)
        assert [post("a", odd), post("a", odd), post("a", b'{"attempt": 2}')] == [202, 200, 200]
        assert client.post("/hooks/payments", content=odd).status_code == 401
        assert [post("b", odd, key="whsec_" + "b3RoZXIh" * 4), post("b", odd, age=timedelta(hours=1))] == [401, 401]
        assert [post("b", body) for body in (b"x" * 500_001, b"\xff", b"\x00")] == [413, 422, 422]
        connection.execute(FAIL_AT_COMMIT)
        assert post("b", odd) == 503
        page.names["DSN"] += "_missing"
        assert post("b", odd) == 503
    stored = connection.execute("select convert_from(envelope, 'UTF8')::jsonb #>> '{payload,body}' from seapost.event")
    assert stored.fetchall() == [(odd.decode(),)]
