"""What the operator client reads for the console."""

import asyncio
from datetime import UTC, datetime, timedelta
from functools import partial
from uuid import UUID

import pytest
from psycopg.conninfo import make_conninfo

from seapost import runtime
from seapost.contracts.receipt_registry import DEFAULT_RECEIPTS
from seapost.model.errors import InvalidSetting, UnknownDeliverySet, UnknownEvent
from seapost.runtime import EventFilter
from tests.kit import builders, old_events
from tests.kit.backends import backends
from tests.kit.builders import BILLING, PLACED, SHIPPED
from tests.kit.clock import Clock
from tests.kit.redelivery import WITH_AUDIT, archive_all, claimed, purge, quarantined

pytestmark = pytest.mark.req("F83")
ODD = 'a/"correlationId":"é\\%_'


async def _every(method, *arguments, **options):
    items, cursor = [], None
    for _ in range(100):
        page = await method(*arguments, limit=2, cursor=cursor, **options)
        items += page.items
        if (cursor := page.next) is None:
            return items
    raise AssertionError("paging does not end")


async def test_search_finds_each_match_once(lean_kernel, operator, monkeypatch):
    """Pages neither skip nor repeat, even if time runs out, and text in a payload or key is not a correlation ID."""
    monkeypatch.setattr("seapost.runtime.operator.search.SCAN_EVENTS", 4)
    start = datetime.now(UTC).replace(microsecond=0) - timedelta(minutes=1)
    ids = [UUID(f"{(int(start.timestamp()) + n) * 1000:012x}70008{n:015x}") for n in range(12)]
    for n, event_id in enumerate(ids):
        envelope = builders.envelope(
            SHIPPED if n % 2 else PLACED,
            eventId=str(event_id),
            aggregate={"kind": "order", "id": str(n) if n % 5 else ODD, "revision": n + 1},
            correlation={"correlationId": ODD if n < 3 else f"c{n}"},
            payload={"correlationId": ODD, "text": "€" * 4_000},
        )
        lean_kernel.append(envelope)
    for where, expected in (
        (None, ids),
        (EventFilter(event_id=ids[3]), [ids[3]]),
        (EventFilter(key=1), [ids[1]]),
        (EventFilter(key=ODD), ids[::5]),
        (EventFilter(key=f"order/{ODD}", event_type=SHIPPED), [ids[5]]),
        (EventFilter(key="parcel/1"), []),
        (EventFilter(event_type=PLACED.partition("@")[0]), ids[::2]),
        (EventFilter(correlation_id=ODD), ids[:3]),
        (EventFilter(correlation_id="c1"), []),
        (EventFilter(since=start + timedelta(seconds=2), until=start + timedelta(seconds=9)), ids[2:9]),
    ):
        for seconds in (0, 600):
            found = await _every(operator.events, where, search_seconds=seconds)
            assert [one.event_id for one in found] == expected[::-1], where
    page = await operator.events(EventFilter(key=1), search_seconds=0)
    assert (page.items, page.searched_to) == ([], start + timedelta(seconds=8))
    claims = {claim.fence.event_id: claim for claim in lean_kernel.claim()}
    lean_kernel.acknowledge(claims[ids[0]], claims[ids[1]])
    lean_kernel.quarantine(claims[ids[2]])
    oldest = (await _every(operator.events))[-3:]
    assert [one.state for one in oldest] == ["quarantined", "pending", "published"]
    assert {one.correlation_id for one in oldest} == {ODD}


@pytest.mark.req("DLV-19")
async def test_receipts_are_verified_from_their_bytes(database, lean_kernel, operator, operator_with):
    """Only a stored receipt that fits both the acknowledgement and the event counts as verified."""

    async def state(claim, client=operator):
        [delivery] = (await client.event_history(claim.fence.event_id)).deliveries
        assert len(delivery.attempts) == 1
        return delivery.receipt and delivery.receipt.state

    lean_kernel.append_new(count=4)
    good, altered, lost, rewritten = claims = lean_kernel.claim()
    assert await state(good) is None
    lean_kernel.acknowledge(*claims)
    lean_kernel.run("set session_replication_role = replica")
    lean_kernel.run("update seapost.event set envelope = envelope || ' ' where event_id = %s", rewritten.fence.event_id)
    assert [await state(one) for one in (good, rewritten)] == ["recomputed", "mismatch"]
    for claim, outcome in ((good, "applied"), (altered, "skipped"), (rewritten, "applied")):
        lean_kernel.run(
            "insert into seapost.inbox_receipt (event_id, committed_at, event_digest, consumer, receipt_ref,"
            " receipt_candidate) values (%s, now(), %s, %s, 'ref', %s)",
            claim.fence.event_id,
            claim.event_digest,
            claim.member.consumer_name,
            builders.receipt_for(claim, outcome=outcome),
        )
    assert [await state(one) for one in claims] == ["verified", "mismatch", "missing", "mismatch"]
    lean_kernel.run("insert into seapost.inbox_horizon values (%s, %s)", lost.member.consumer_name, lost.fence.event_id)
    assert await state(lost) == "recomputed"
    cut_off = operator_with(consumer={"dsn": make_conninfo(database.dsn, dbname="absent")})
    assert await state(good, cut_off) == "recomputed"
    with pytest.raises(UnknownEvent):
        await operator.event_history(builders.new_event_id())


@pytest.mark.req("DLV-19")
@pytest.mark.parametrize(
    ("name", "fields"),
    [
        ("WebhookReceipt", {"webhook_receipt_ref": "r", "outcome": "endpoint_answered_2xx"}),
        ("PublishReceipt", {"publish_receipt_ref": "r", "outcome": "broker_acknowledged"}),
    ],
)
async def test_a_dispatchers_own_receipt_is_recomputed(lean_kernel, operator, name, fields):
    """Webhooks and brokers store no receipt, which is not a fault."""
    member = builders.member(PLACED, BILLING, expectedReceiptType=name)
    definition = builders.canonical(builders.definition_document("2", [member]))
    lean_kernel.register(definition)
    lean_kernel.activate("2", definition)
    [event_id] = lean_kernel.append_new()
    claim = lean_kernel.claim_one()
    receipt = DEFAULT_RECEIPTS.get(name, "1").model.assemble(
        destination=BILLING,
        consumer_name=claim.member.consumer_name,
        event_id=str(event_id),
        event_type=PLACED,
        event_schema_version="1",
        event_envelope_digest_algorithm_version="jcs-sha256-v1",
        event_envelope_sha256=claim.event_digest.hex(),
        **fields,
    )
    lean_kernel.acknowledge(claim, receipts=[receipt.candidate_bytes()], receipt_type=name)
    assert (await operator.event_history(event_id)).deliveries[0].receipt.state == "recomputed"


@pytest.mark.req("RTY-07")
async def test_a_group_is_redelivered_as_previewed(lean_kernel, operator):
    """Other reasons and later arrivals stay in quarantine, and a repeated request is audited once."""
    wanted = quarantined(lean_kernel, 2) + quarantined(lean_kernel, 1, SHIPPED)
    quarantined(lean_kernel, 1, code="handler_rejected")
    await operator.acknowledge([(wanted[0], BILLING)])
    groups = [(one.reason, one.count, one.unreviewed, one.is_capped) for one in await operator.quarantine_groups()]
    assert groups == [("schema_invalid", 3, 2, False), ("handler_rejected", 1, 1, False)]
    assert sorted(one.event_id for one in await _every(operator.quarantine, reason="schema_invalid")) == sorted(wanted)
    preview = await operator.quarantine_preview(BILLING, "schema_invalid")
    assert (preview.total, preview.event_types) == (3, {PLACED: 2, SHIPPED: 1})
    quarantined(lean_kernel, 1)
    async with operator.session(actor="grace") as grace:
        for _ in range(2):
            job = await grace.redelivery.run_group(BILLING, "schema_invalid", as_of=preview.as_of, key="k", case="C-1")
            assert (job.state, job.processed) == ("finished", 3)
    assert claimed(lean_kernel) == sorted(wanted)
    assert [one.count for one in await operator.quarantine_groups()] == [1, 1]
    assert [one.actor for one in await _every(operator.audit_log) if one.action == "redelivery.start"] == ["grace"]


async def test_routes_are_listed_by_version(lean_kernel, operator):
    """The active version is the default, and old versions keep their routes."""
    lean_kernel.route("2", WITH_AUDIT)
    versions = await _every(operator.route_versions)
    assert [(one.version, one.status) for one in versions] == [("2", "active"), ("1", "retired")]
    for version, routes in ((None, WITH_AUDIT), ("1", builders.ROUTES)):
        found = sorted((one.event_type, one.destination) for one in await _every(operator.routes, version))
        assert found == sorted((event, name) for event, names in routes.items() for name in names)
    with pytest.raises(UnknownDeliverySet):
        await operator.routes("3")


async def test_projections_are_read_from_the_consumer_database(strict_database, operator_with):
    """Open gaps are paged, two logins to one database list a version once, and a missing privilege is explained."""
    strict_database.connect(autocommit=True).execute(
        "select seapost.projection_register_v2('orders', '1', '{}', '{}', '{}', '{}', 'views@orders@1', 'ada');"
        "insert into seapost.projection_gap select 'orders', '1', 'shop', 'order', 'a/' || n, 2, 3, now(),"
        " case when n = 3 then now() end from generate_series(1, 6) as n"
    )
    consumer = {"dsn": strict_database.dsn, "role": "seapost_operator"}
    operator = operator_with(consumer=consumer)
    [found] = (await operator.projections()).items
    assert (found.database, found.name, found.open_gaps, found.proof_result) == ("consumer", "orders", 5, None)
    gaps = await _every(operator.projection_gaps, "orders", "1")
    assert [gap.aggregate_id for gap in gaps] == ["a/1", "a/2", "a/4", "a/5", "a/6"]
    twice = operator_with(database={"dsn": make_conninfo(strict_database.dsn, connect_timeout=60)}, consumer=consumer)
    assert len((await twice.projections()).items) == 1
    refused = await operator_with(consumer=consumer | {"role": "seapost_consumer"}).projections()
    assert "seapost_operator" in refused.unavailable


async def test_purged_history_stays_visible(database, lean_kernel, operator, tmp_path):
    """The archive, the purge and a later hold are listed, and the event is read from its archive."""
    clock = Clock(lean_kernel.connection)
    [envelope] = old_events.envelopes(clock.now, 1)
    event_id = builders.event_id_of(envelope)
    lean_kernel.append(envelope)
    lean_kernel.acknowledge(lean_kernel.claim_one())
    archive_all(database, lean_kernel, clock, tmp_path)
    purge(database)
    lean_kernel.run("select seapost.retention_hold_v1('everything', null, null, null, null, null, 'lawsuit', 'ada')")
    [archive] = await _every(operator.archives)
    history = await operator.event_history(event_id)
    assert (history.archive, history.deliveries[0].receipt.state) == (archive.location, "recomputed")
    assert [(run.state, run.examined_count) for run in (await operator.retention()).runs] == [("finished", 1)]
    assert [hold.reason for hold in await _every(operator.legal_holds)] == ["lawsuit"]


async def test_a_session_uses_one_connection_and_replaces_it(lean_kernel, operator, monkeypatch):
    """Concurrent reads share a connection, and reads continue after the server has closed it."""
    monkeypatch.setattr("seapost.runtime.operator.connections.IDLE_SECONDS", 0)
    status_sessions = partial(backends, lean_kernel.connection, "application_name ~ 'status'")
    await asyncio.gather(operator.status(), operator.projections(), operator.redelivery.jobs())
    (first,) = status_sessions()
    await operator.events()
    assert status_sessions() == [first]
    assert lean_kernel.value("select pg_terminate_backend(%s, 30000)", first)
    assert (await operator.status()).delivery_set_version == "1"


async def test_bad_input_names_its_field(operator):
    """Malformed filters and cursors raise `InvalidSetting`, not a database error."""
    now = datetime.now(UTC)
    lists = (operator.events, operator.audit_log, operator.quarantine, partial(operator.projection_gaps, "a", "1"))
    for field, call in (
        ("key", partial(operator.events, EventFilter(key="\x00"))),
        ("correlation_id", partial(operator.events, EventFilter(correlation_id="x" * 501))),
        ("event_id", partial(operator.events, EventFilter(event_id="17"))),
        ("until", partial(operator.events, EventFilter(until=now.replace(tzinfo=None)))),
        ("since", partial(operator.events, EventFilter(since=now, until=now))),
        ("minutes", partial(operator.activity, minutes=1_441)),
        ("destination", partial(operator.status, "\ud800")),
        *(("cursor", partial(method, cursor="9" * 30)) for method in lists),
        *(("limit", partial(method, limit=0)) for method in lists),
    ):
        with pytest.raises(InvalidSetting, match=f"^{field}: must"):
            await call()


@pytest.mark.req("REF-13")
def test_an_explicit_dsn_overrides_a_lone_direct_dsn(database, monkeypatch):
    """Behind a pooler, workers keep `direct_dsn` for LISTEN, but a migration still uses the given database."""
    monkeypatch.delenv("DATABASE_URL", raising=False)
    monkeypatch.setenv("SEAPOST_DATABASE_DIRECT_DSN", make_conninfo(database.dsn, dbname="absent"))
    assert runtime.Operator(database.dsn).settings.database.direct_dsn is None
    monkeypatch.setenv("SEAPOST_DATABASE_BEHIND_POOLER", "true")
    assert runtime.Operator(database.dsn).settings.database.direct_dsn is not None
    assert not runtime.migrate(database.dsn).changed
