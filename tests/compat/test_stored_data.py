"""Today's code migrates what each release stored, and finishes the work that it left in flight.

Every lease and retry delay in the bundles has expired. `test_stored_features.py` covers what was added in 0.2.0.
"""

from decimal import Decimal

import pytest

from oceanway.contracts.facts.admission import RunAdmissionManifest
from oceanway.contracts.facts.execution import AttemptExecutionManifest
from oceanway.contracts.facts.gateway import AttemptRouteBinding
from orbit.sdk import EventConnection, TaskClaim, TaskClient
from packages.oceanway.tests.kit.lives import Attempt, Life
from packages.orbit.tests.kit.server import serving
from tests.compat import RELEASES
from tests.compat.installation import restored, unchanged
from tests.compat.releases import LAST
from tests.kit.eventually import eventually
from tests.kit.serving import free_port

pytestmark = pytest.mark.timeout(300)

FACTS = ("seapost.outbox_events", "seapost.inbox_receipts", "seapost.outbox_deliveries", "seapost.outbox_quarantine")
OCEANWAY = [f"oceanway_{name}" for name in ("core", "execution", "gateway", "metering", "billing")]
BILLING = """select e.aggregate_id, d.status, d.attempt_count
from seapost.outbox_deliveries as d join seapost.outbox_events as e using (event_id)
where d.destination = 'billing' order by 1"""
CHARGED = """select substr(billing_reservation_id, length('reservation-') + 1), sum(amount)
from billing.ledger_entry where kind = 'settle' and starts_with(billing_reservation_id, 'reservation-') group by 1"""


@pytest.fixture(scope="module", params=RELEASES)
def release(request):
    """The version that wrote the bundle."""
    return request.param


@pytest.fixture(scope="module")
def shop(release):
    """The Seapost bundle, migrated with its own settings file."""
    with restored("seapost", release) as site:
        with unchanged(site, ("outbox", "consumer"), FACTS):
            site.run("seapost migrate --post")
            site.run("seapost migrate --post --consumer")
        yield site


@pytest.mark.slow
def test_seapost_finishes_deliveries_in_every_state(shop):
    """The released application, settings and keys apply each order once; the quarantined one stays quarantined."""
    assert shop.rows("outbox", BILLING) == [
        ("archived-1", "acknowledged", 1),
        ("archived-2", "acknowledged", 1),
        ("leased", "leased", 1),
        ("pending", "pending", 0),
        ("quarantined", "quarantined", 1),
        ("retrying", "pending", 1),
        ("unacknowledged", "leased", 1),
    ]
    assert shop.rows("consumer", "select from invoices where order_id = 'unacknowledged'")
    shop.run("python shop.py new")
    port, finished = free_port(), {"acknowledged": 15, "quarantined": 1}
    over_http = {
        "SEAPOST_DESTINATIONS_BILLING_URL": f"http://127.0.0.1:{port}",
        "SEAPOST_DESTINATIONS_BILLING_ALLOW_NETWORKS": "127.0.0.0/8",
    }

    with shop.start(f"serve shop:billing --port {port}") as receiver:
        receiver.logged("server.started")
        with shop.start("dispatch --app shop:orders.inbox", **over_http) as dispatcher:
            try:
                eventually(lambda: shop.deliveries("outbox", "billing", "views") == finished)
            except AssertionError as error:
                error.add_note("".join([f"{shop.rows('outbox', BILLING)}\n", *dispatcher.stderr, *receiver.stderr]))
                raise

    billed = ["archived-1", "archived-2", "leased", "new", "pending", "retrying", "unacknowledged"]
    assert shop.rows("consumer", "select * from invoices order by 1") == [(one, 'Zoë\n"€"', 1990) for one in billed]
    assert dict(shop.rows("consumer", "select * from orders_1")) == dict.fromkeys([*billed, "quarantined"], 1990)
    assert shop.rows("outbox", "select * from seapost.audit_places") == []


def test_seapost_verifies_and_restores_the_archive(shop, release):
    """The archive matches its registration, and restores to the envelopes that the outbox holds."""
    shop.run("seapost archive verify archives --registered")
    shop.run(f"seapost archive drill archives --to-dsn {shop.dsn('postgres')}")

    envelopes = "select event_id, event_envelope from seapost.outbox_events"
    assert set(shop.rows("postgres", envelopes)) < set(shop.rows("outbox", envelopes))
    assert shop.deliveries("postgres") == {"acknowledged": 4 if release == "0.1.0" else 8}


def test_orbit_finishes_tasks_and_delivers_unacknowledged_results(release):
    """Token, subscription and receipts stay valid, and every result but the acknowledged one is delivered."""
    states = "select state, count(*) from orbit.event_deliveries group by 1"
    with restored("orbit", release) as site:
        with unchanged(site, ["postgres"], ("orbit.queues", "orbit.tasks", "orbit.events", "orbit.event_deliveries")):
            site.run("orbit migrate up --post")
        assert dict(site.rows("postgres", states)) == {"ACKED": 1, "LEASED": 1, "PENDING": 1}
        token, results = site.client["token"], []
        with (
            serving(site.dsn(), recovers=True) as server,
            TaskClient(server.base_url, token, worker_id="current") as worker,
            EventConnection.connect(server.base_url, token, site.client["subscription"], capacity=2) as connection,
        ):
            repeated = worker.confirm(TaskClaim(**site.client["claim"]), outcome="succeeded", result="pending")
            assert repeated.receipt_id == site.client["receipt"]
            queued = worker.submit("billing", "queued", effect_policy="safe", idempotency_key="queued")
            assert queued.task_id == site.client["queued"]

            def step():
                for claim in worker.claim("billing"):
                    worker.confirm(claim, outcome="succeeded", result=claim.input)
                for event in connection.pull(1, wait=0.1):
                    results.append(event)
                    connection.ack(event)
                return len(results) >= 4

            eventually(step, what="four results")

        attempts = {one.snapshot["result"]: one.attempts for one in results}
        assert attempts == {"leased": 2, "pending": 1, "running": 1, "queued": 1}
        assert site.client["leased"] in [one.snapshot_text for one in results]
        assert site.rows("postgres", states) == [("ACKED", 5)]


def _finish_open_run(site, pipeline):
    run, manifest, binding = site.client["open"]
    life = Life(pipeline, "open")
    life.manifest = RunAdmissionManifest.decode(run)
    attempt = Attempt(AttemptExecutionManifest.decode(manifest), AttemptRouteBinding.decode(binding))
    life.finish(attempt)
    life.usage(attempt, "300")
    life.cost(attempt, "0.31")
    life.close()


@pytest.mark.slow
def test_oceanway_settles_runs_from_every_stage(release):
    """Each run is charged once, 0.02 for each token, and the upgrade keeps keys and passwords."""
    with restored("oceanway", release) as site:
        secrets = {path: path.read_bytes() for path in (site.folder / ".oceanway").rglob("*") if path.is_file()}
        with unchanged(site, OCEANWAY, FACTS):
            site.run("oceanway init")
            if release == LAST:  # its objects stay until then, for a rollback
                site.run("oceanway init --post")
        assert secrets
        assert all(content in path.read_bytes() for path, content in secrets.items())
        assert site.rows("oceanway_billing", CHARGED) == [("settled", Decimal(2))]
        assert all(site.deliveries(one).keys() == {"acknowledged", "leased", "pending"} for one in OCEANWAY[:3])
        expected = {"settled": 2, "work-leased": 3, "unacknowledged": 4, "pending": 5, "open": 6}

        with site.pipeline() as pipeline:
            for database in OCEANWAY:  # a dispatcher process does this; the pipeline has no recovery loop
                site.rows(database, "select from seapost.delivery_recover_v2(100, '0', null)")
            _finish_open_run(site, pipeline)

            def step():
                pipeline.settle()
                return len(site.rows("oceanway_billing", CHARGED)) == len(expected)

            eventually(step, what="a charge for every run")

        assert dict(site.rows("oceanway_billing", CHARGED)) == expected
        assert all(site.deliveries(one).keys() == {"acknowledged"} for one in OCEANWAY)
        site.run("oceanway prove")


@pytest.mark.scenario
@pytest.mark.req("F62")
@pytest.mark.parametrize(
    ("bundle", "databases", "commands"),
    [
        ("seapost", ["outbox", "consumer"], ["seapost migrate --post", "seapost migrate --post --consumer"]),
        ("orbit", ["postgres"], ["orbit migrate up --post"]),
        ("oceanway", OCEANWAY, ["oceanway init", "oceanway init --post"]),
    ],
    ids=["seapost", "orbit", "oceanway"],
)
def test_an_upgrade_from_the_last_release_replaces_views_in_place(bundle, databases, commands):
    """A view that is dropped loses the application's grants, and fails the upgrade if one of its views uses it."""
    query = "select oid::regclass::text, oid from pg_class where relkind = 'v'"
    with restored(bundle, LAST) as site:
        before = {database: dict(site.rows(database, query)) for database in databases}
        for command in commands:
            site.run(command)
        for database, views in before.items():
            assert [name for name, oid in site.rows(database, query) if views.get(name, oid) != oid] == [], database
