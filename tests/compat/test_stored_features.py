"""Today's code continues the work in flight of the features that release 0.2.0 added, whatever today's date."""

import json
from decimal import Decimal

import psycopg
import pytest

from oceanway.client import ApiError
from orbit.sdk import EventConnection, HistoryExpired, ManagementClient, TaskClient
from packages.orbit.tests.kit.server import serving
from tests.compat import since
from tests.compat.installation import restored, unchanged
from tests.compat.services import dispatch_parcels, oceanway_api
from tests.kit.eventually import eventually

pytestmark = [pytest.mark.parametrize("release", since("0.2.0")), pytest.mark.timeout(300)]

FACTS = ("seapost.outbox_redeliveries", "seapost.redelivery_jobs", "seapost.outbox_quarantine_history")
GENERATIONS = """select e.aggregate_id, g.destination, g.generation, g.status
from seapost.outbox_redeliveries as g join seapost.outbox_events as e using (event_id) order by 1, 2, 3"""
WEBHOOK_RECEIPTS = """select event_id, ack_receipt_digest from seapost.outbox_deliveries
where ack_receipt_type = 'WebhookReceipt'"""
MOVES = "select parcel, array_agg(revision order by position) from moves group by 1"
CLOCK = """create or replace function seapost.clock_now() returns timestamptz language sql volatile
return clock_timestamp() + interval '{} seconds'"""


def _set_clock(site, parcel):
    """Let the outbox's clock run on from the not-before time of this parcel."""
    due = """select extract(epoch from min(d.available_at) filter (where e.aggregate_revision = 1) - now())
    from seapost.outbox_deliveries as d join seapost.outbox_events as e using (event_id) where e.aggregate_id = %s"""
    with psycopg.connect(site.dsn("outbox")) as connection:
        connection.execute(CLOCK.format(*connection.execute(due, [parcel]).fetchone()))


def _dispatch(site, deliveries):
    """Dispatch until the deliveries are in these states, and return the revisions that the webhook got, by parcel."""

    def finished():
        generations = {status for *_, status in site.rows("outbox", GENERATIONS)}
        return site.deliveries("outbox", "moves", "partner") == deliveries and "queued" not in generations

    revisions = {}
    for request in dispatch_parcels(site, until=finished):
        aggregate = json.loads(request.body)["aggregate"]
        revisions.setdefault(aggregate["id"], []).append(aggregate["revision"])
    return {parcel: sorted(numbers) for parcel, numbers in revisions.items()}


@pytest.mark.slow
def test_seapost_continues_generations_ordered_keys_delays_and_webhooks(release):
    """Each key is applied once and in order; a quarantined or delayed event blocks its key until its time comes."""
    with restored("seapost", release) as site:
        receipts = set(site.rows("outbox", WEBHOOK_RECEIPTS))
        with unchanged(site, ["outbox"], FACTS):
            site.run("seapost migrate --post")
            site.run("seapost migrate --post --consumer")
        assert site.rows("outbox", GENERATIONS) == [
            ("delivered", "partner", 2, "queued"),
            ("redelivered", "moves", 2, "acknowledged"),
            ("requarantined", "moves", 2, "quarantined"),
            ("requeued", "moves", 2, "queued"),
        ]
        assert site.deliveries("outbox", "moves", "partner") == {
            "acknowledged": 6,
            "leased": 2,
            "pending": 15,
            "quarantined": 1,
        }

        [(real_clock,)] = site.rows("outbox", "select pg_get_functiondef('seapost.clock_now'::regproc)")
        _set_clock(site, "due")
        site.run("seapost redelivery resume interrupted --actor ada")
        called = _dispatch(site, {"acknowledged": 19, "pending": 4, "quarantined": 1})
        applied = {"delivered": [1], "redelivered": [1], "requeued": [1, 2], "leased": [1, 2], "due": [1, 2]}
        assert dict(site.rows("consumer", MOVES)) == applied
        assert called == applied | {"requeued": [2], "requarantined": [2], "delayed": [2]}

        _set_clock(site, "delayed")
        site.run("seapost quarantine redeliver --destination moves --case INC-3 --yes")
        site.run("python tracking.py requeued:sent")
        [(third,)] = site.rows("outbox", "select max(aggregate_revision) from seapost.outbox_events")
        assert third > 1_000_000 if release in since("0.14.0") else third == 3  # it skips what a restore may have lost
        assert _dispatch(site, {"acknowledged": 26}) == {"delayed": [1], "requeued": [third]}
        applied |= {"requeued": [1, 2, third], "requarantined": [1, 2], "delayed": [1, 2]}
        assert dict(site.rows("consumer", MOVES)) == applied
        assert ("requarantined", "moves", 3, "acknowledged") in site.rows("outbox", GENERATIONS)
        assert len(receipts) == 4
        assert receipts < set(site.rows("outbox", WEBHOOK_RECEIPTS))
        assert site.rows("outbox", "select * from seapost.audit_places") == []
        with psycopg.connect(site.dsn("outbox")) as connection:
            connection.execute(real_clock)


@pytest.mark.slow
def test_orbit_continues_a_cleaned_journal(release):
    """The watermark and the retention policy stay, no sequence is reused, and a lagging subscriber skips nothing."""
    journal = "select array(select sequence from orbit.result_events order by 1)"
    with restored("orbit", release) as site:
        with unchanged(site, ["postgres"], ("orbit.retention_policy", "orbit.event_stream_locks")):
            site.run("orbit migrate up --post")
        assert site.rows("postgres", journal) == [([3, 4, 5],)]
        token = site.client["token"]
        with (
            serving(site.dsn(), retention_every_seconds=0) as server,
            ManagementClient(server.base_url, token) as management,
            TaskClient(server.base_url, token, worker_id="current") as worker,
        ):
            with (
                pytest.raises(HistoryExpired),
                EventConnection.connect(server.base_url, token, site.client["lagging"], capacity=1) as connection,
            ):
                connection.pull(1)
            with pytest.raises(HistoryExpired):
                management.create_subscription(name="too-early", queue="billing", from_sequence=1)
            worker.confirm(worker.claim("billing")[0], outcome="succeeded", result="new")
        assert site.rows("postgres", journal) == [([3, 4, 5, 6],)]
        site.run("orbit events export history.jsonl")
        site.run("orbit events verify history.jsonl")


def _upgrade_beside_an_old_process(site, *, has_obsolete):
    """One idle client of any database keeps the obsolete objects of all, until `--post`."""
    left = "select from pg_proc where proname = 'outbox_append_one'"
    with psycopg.connect(site.dsn("oceanway_gateway"), autocommit=True):
        output = site.run("oceanway init").stdout
        if has_obsolete:
            assert "run `oceanway init --post`" in output
            assert site.rows("oceanway_core", left)
        site.run("oceanway init --post")
    assert not site.rows("oceanway_core", left)


@pytest.mark.slow
def test_oceanway_bills_the_runs_of_an_api_tenant(release):
    """Keys keep their scopes, and each run is billed once, exactly, at the prices of its admission."""
    with restored("oceanway", release) as site:
        # An open run lasts at most a week. This one must still be open, whenever the test runs.
        keep_open = """update api.run set expires_at = now() + interval '1 hour', forward_at = now() + interval '1 hour'
        where run_id like '%|open' and outcome is null returning run_id"""
        assert len(site.rows("oceanway_billing", keep_open)) == 1
        with unchanged(site, ["oceanway_billing"], ("api.key", "api.price_book", "api.run", "billing.ledger_entry")):
            _upgrade_beside_an_old_process(site, has_obsolete=release == "0.2.0")
        keys = site.client["keys"]
        with site.pipeline() as pipeline, oceanway_api(site) as connect, connect(keys["all"]) as client:
            for name, status in (("reader", 403), ("revoked", 401)):
                with connect(keys[name]) as limited, pytest.raises(ApiError) as caught:
                    limited.top_up("acme", 1, reference="refused")
                assert caught.value.status == status
            client.top_up("acme", 10, reference="first")
            client.close_run("open", {"input_tokens": 5_001})
            client.admit("acme", "mini", reserve=1, run_id="new")
            client.close_run("new", {"input_tokens": 6_001})
            expected = {
                "settled": Decimal("0.00015015"),
                "corrected": Decimal("0.00030015"),
                "closed": Decimal("0.00045015"),
                "expired": Decimal("0.0012003"),
                "open": Decimal("0.00075015"),
                "new": Decimal("0.0018003"),
            }

            def settled():
                for database in pipeline.databases:
                    site.rows(f"oceanway_{database}", "select from seapost.delivery_recover_v2(100, '0', null)")
                pipeline.settle()
                return {run.state for run in client.runs(list(expected))} == {"settled"}

            eventually(settled, what="a bill for every run", deadline_seconds=60)
            assert {run.id: run.total for run in client.runs(list(expected))} == expected
            account, charged = client.account("acme"), sum(expected.values())
            assert (account.charged, account.reserved, account.available) == (charged, 0, 10 - charged)
            assert client.statement("acme").charged == charged
