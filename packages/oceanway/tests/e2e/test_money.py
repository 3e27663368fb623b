"""Exact bills, debt, repeated reports, and stuck and abandoned runs, through the whole pipeline."""

from decimal import Decimal
from fractions import Fraction
from unittest import mock

import pytest

from oceanway.contracts.errors import InvalidArgument, InvalidValue, NotCovered
from oceanway.contracts.facts.admission import RunAdmissionManifest
from oceanway.contracts.facts.execution import FailureFact, ResultFailed
from oceanway.contracts.facts.gateway import AvailabilityPending
from oceanway.installation.layout import Database
from oceanway.installation.settings import Settings
from oceanway.pipeline.billing import admission as billing
from oceanway.pipeline.core import transactions as core
from oceanway.pipeline.core.transactions import admission_manifest
from oceanway.pipeline.execution import transactions as execution
from oceanway.pipeline.gateway import documents
from oceanway.pipeline.gateway import transactions as gateway
from oceanway.pipeline.metering.worker import build_runners
from oceanway.pipeline.reads.server import Serving
from oceanway.upkeep import store
from oceanway.upkeep.expiry import Expiry
from oceanway.upkeep.receipts import PRODUCERS, check_receipts
from oceanway.upkeep.stuck import stuck_runs
from packages.oceanway.tests.kit.lives import COST, MOMENT, USAGE, Life
from packages.oceanway.tests.kit.pipeline import Pipeline
from seapost.cli.main import run as seapost
from tests.kit.eventually import eventually


@pytest.fixture(scope="module")
def pipeline(database_server):
    """Five databases for this module."""
    opened = Pipeline.open(database_server)
    yield opened
    opened.close()


def _settings(pipeline, **policy):
    databases = {name.value: one.dsn for name, one in pipeline.databases.items()}
    return Settings.model_validate({"databases": databases, "trust": {"own_logins": False}, "policy": policy})


def _call(pipeline, tokens, outcome=None, **fields):
    life = Life(pipeline, **fields).admit()
    life.finish(life.attempt(), outcome)
    if tokens is not None:
        life.usage(life.attempts[0], tokens)
    life.close()
    return life


def _bills(*lives):
    pipeline = lives[0].pipeline
    pipeline.settle()
    with pipeline.connect(Database.BILLING) as books:
        assert books.execute("select * from billing.audit_balance").fetchall() == []
        billed = dict(
            books.execute("select run_id, settled from billing.reservation where state = 'finalized'").fetchall()
        )
    return [billed.get(life.run_id) for life in lives]


def _causes(*lives, **policy):
    found = {one.run_id: one.cause for one in stuck_runs(_settings(lives[0].pipeline, **policy), 1000).runs}
    return [found.get(life.run_id) for life in lives]


def _record(life, tokens, unit="token"):
    return documents.evidence(
        life.attempts[0].binding,
        "provider_usage",
        USAGE,
        value=tokens,
        measure=unit,
        provider_record_digest=tokens.zfill(64),
        observed_at=MOMENT,
    )


def _reserve(life, amount, charges=()):
    """Another run on the account of `life`, known to billing only; None if it is not covered."""
    other = Life(life.pipeline)
    subject = other.manifest.model_copy(update={"billing_account_id": life.manifest.billing_account_id})
    manifest = admission_manifest(subject, steps={"step": ["tokens"]}, created_at=MOMENT)
    try:
        with life.pipeline.connect(Database.BILLING) as books:
            billing.admit(books, billing.ReservationAdmission(manifest, Decimal(amount), "EUR", charges))
    except NotCovered:
        return None
    return other


@pytest.mark.req("REF-37")
def test_bills_and_corrections_are_exact_beyond_28_digits(pipeline):
    """Python's default decimal precision would round each of these."""
    price = "1.234567890123456789"
    with pipeline.connect(Database.BILLING) as books:
        billing.enter_price(books, billing.PriceKey("fine", "1", "token", "EUR"), Decimal(price))
    life = _call(pipeline, "987654321.987654321", book="fine", deposit=Decimal(10**17), reserved=Decimal("0.50"))
    assert _bills(life) == [Fraction("987654321.987654321") * Fraction(price)]
    for tokens in ("1e-9", "7777777777777.000000001"):
        life.usage(life.attempts[0], tokens)
        assert _bills(life) == [Fraction(tokens) * Fraction(price)]


@pytest.mark.scenario
def test_bad_runs_are_listed_and_delay_no_other_bill(pipeline):
    """All are in one batch; a correction releases the money of each."""
    with pipeline.connect(Database.BILLING) as books:
        billing.enter_price(books, billing.PriceKey("dear", "1", "token", "EUR"), Decimal(2))
    bad = [_call(pipeline, "9" * 18, book="dear"), _call(pipeline, "1", book="unknown"), _call(pipeline, None)]
    with pytest.raises(InvalidValue, match=r"usage\.tokens\.unit: must be token"):
        bad[2].state_usage(bad[2].attempts[0], _record(bad[2], "5", "second"))
    with mock.patch.object(gateway, "_check_unit"):  # as release 0.1.0 stored it
        bad[2].state_usage(bad[2].attempts[0], _record(bad[2], "5", "second"))
    assert _bills(*bad, _call(pipeline, "50")) == [None, None, None, 1]
    eventually(lambda: pipeline.settle() or _causes(*bad) == ["amount_out_of_range", "price_unknown", "unit_differs"])
    for life in bad:
        life.usage(life.attempts[0], "0")
    assert _bills(*bad) == [0, 0, 0]
    assert _causes(*bad, stuck_after_seconds=0) == [None] * 3


@pytest.mark.scenario(cases=2)
@pytest.mark.parametrize(
    "read", ["readAttemptExecutionManifest", "readExecutionEligibilityFact", "readRunExecutionFinalizationForBilling"]
)
def test_a_read_that_fails_for_one_run_delays_no_other(pipeline, read):
    """The service fails every call that mentions the run."""
    bad, good, answer = _call(pipeline, "50"), _call(pipeline, "50"), Serving.answer

    def failing(serving, name, body):
        if name == read and bad.name.encode() in body:
            raise RuntimeError
        return answer(serving, name, body)

    with mock.patch.object(Serving, "answer", failing):
        assert _bills(bad, good) == [None, 1]


@pytest.mark.req("REF-22")
def test_a_repeated_record_never_undoes_a_correction(pipeline):
    """Neither in one call nor later; only the newest record can be confirmed after `pending`."""
    life = _call(pipeline, None)
    [attempt], first, second = life.attempts, _record(life, "50"), _record(life, "200")
    reports = [first, first, second, first, AvailabilityPending(), first, second]
    statements = [
        documents.Statement(attempt.manifest, attempt.binding, "provider_usage", USAGE, one) for one in reports
    ]
    with pipeline.connect(Database.GATEWAY) as connection:
        snapshots = gateway.advance_availability(connection, statements, recorded_at=MOMENT)
    assert [gateway.quint(one).state_version for one in snapshots] == [1, 1, 2, 1, 3, 1, 4]
    life.state_usage(attempt, first)
    assert _bills(life) == [4]


def test_admission_counts_debt_and_overspend(pipeline):
    """A top-up must cover an open exposure, or a negative balance, before anything can be reserved."""
    late, over = _call(pipeline, "0"), _call(pipeline, "7500")
    assert _bills(late, over) == [0, 150]
    late.usage(late.attempts[0], "7500")
    assert _bills(late) == [0]
    for life in (late, over):
        assert not _reserve(life, "0")
        with pipeline.connect(Database.BILLING) as books:
            billing.deposit(books, f"more-{life.name}", life.manifest.billing_account_id, Decimal(51))
        assert not _reserve(life, "1.000000000000000001")
        assert _reserve(life, "1")


def test_charges_that_cannot_be_billed_hold_no_money(pipeline):
    """The error names the field, and the whole balance stays available."""
    life = Life(pipeline).admit()
    [charge] = life.attempt().manifest.charge_dimensions
    for field, value in (("currency", "USD"), ("quantity_unit", "tokens")):
        with pytest.raises(InvalidValue, match=f"charges.tokens.{field}: "):
            _reserve(life, "1", [charge.model_copy(update={field: value})])
    assert _reserve(life, "90", [charge])


@pytest.mark.req("REF-17", "REF-18", "REF-23")
def test_every_service_refuses_another_currency(pipeline):
    """Billing and core refuse the reservation, execution the attempt, and the gateway the provider's cost."""
    life = Life(pipeline)
    steps = {f"step-{life.name}": ["tokens"]}
    life.manifest = admission_manifest(life.manifest, steps=steps, created_at=MOMENT, currency="USD")
    with pytest.raises(InvalidArgument, match="currency: must be USD, the currency of the run"):
        life.admit()
    with pytest.raises(InvalidArgument, match="currency: must be USD"), pipeline.connect(Database.CORE) as connection:
        core.admit(connection, core.RunAdmission(life.manifest, "1", "EUR"))
    with pipeline.connect(Database.EXECUTION) as connection:
        execution.open_runs(connection, [life.manifest])
    with pytest.raises(InvalidArgument, match=r"charges\.tokens\.currency: must be USD"):
        life.attempt()

    life = Life(pipeline)
    life.manifest = admission_manifest(
        life.manifest, steps={f"step-{life.name}": ["tokens"]}, created_at=MOMENT, currency="EUR"
    )
    attempt = life.admit().attempt()
    cost = documents.evidence(
        attempt.binding,
        "provider_cost",
        COST,
        value="1",
        measure="USD",
        provider_record_digest="0" * 64,
        observed_at=MOMENT,
    )
    statement = documents.Statement(attempt.manifest, attempt.binding, "provider_cost", COST, cost)
    with pytest.raises(InvalidArgument, match="currency: must be EUR"), pipeline.connect(Database.GATEWAY) as routes:
        gateway.advance_availability(routes, [statement], recorded_at=MOMENT)
    life.finish(attempt)
    life.usage(attempt, "50")
    life.close()
    assert _bills(life) == [1]


def _reserved_in_dollars(pipeline):
    life = Life(pipeline)
    account = life.manifest.billing_account_id
    with pipeline.connect(Database.BILLING) as books:
        billing.open_account(books, account, "USD")
        billing.deposit(books, account, account, Decimal(10))
        billing.admit(books, billing.ReservationAdmission(life.manifest, Decimal(10), "USD"))
    return life


@pytest.mark.req("REF-17")
def test_the_currency_of_the_reservation_is_enforced_without_being_stated(pipeline):
    """Execution learns it from the object that billing admitted, or from the one that core returned."""
    first, second = _reserved_in_dollars(pipeline), _reserved_in_dollars(pipeline)
    copy = RunAdmissionManifest.decode(second.manifest.canonical())
    assert (copy, copy.run_currency) == (second.manifest, None)
    with pipeline.connect(Database.CORE) as connection:
        with pytest.raises(InvalidArgument, match="currency: must be USD"):
            core.admit(connection, core.RunAdmission(first.manifest, "10", "EUR"))
        core.admit(connection, core.RunAdmission(first.manifest, "10", "USD"))
        admitted = core.admit(connection, core.RunAdmission(copy, "10", "USD"))
    with pipeline.connect(Database.EXECUTION) as connection:
        execution.open_runs(connection, iter([first.manifest, admitted.manifest]))
    for life in (first, second):
        with pytest.raises(InvalidArgument, match=r"charges\.tokens\.currency: must be USD"):
            life.attempt()
        life.close()
    assert _bills(first, second) == [0, 0]


@pytest.mark.req("REF-17")
def test_billing_refuses_usage_in_another_currency_and_releases_the_money(pipeline):
    """Execution got a copy of the manifest, and cannot know. The run is listed until its usage is withdrawn."""
    life = _reserved_in_dollars(pipeline)
    with pipeline.connect(Database.CORE) as connection:
        core.admit(connection, core.RunAdmission(life.manifest, "10", "USD"))
    with pipeline.connect(Database.EXECUTION) as connection:
        execution.open_runs(connection, [RunAdmissionManifest.decode(life.manifest.canonical())])
    life.finish(life.attempt())
    life.usage(life.attempts[0], "50")
    life.close()
    assert (_bills(life), _causes(life)) == ([0], ["currency_differs"])
    with pipeline.connect(Database.BILLING) as books:
        assert Decimal(billing.read_account(books, life.manifest.billing_account_id).available) == 10
    life.usage(life.attempts[0], "0")
    assert (_bills(life), _causes(life)) == ([0], [None])


@pytest.mark.req("AMB-49")
def test_failed_attempts_are_charged_only_by_policy(pipeline):
    """Under either policy, one without usage is free and does not wait."""
    failed = ResultFailed(failure_fact=FailureFact(reason_code="cancelled", failed_at=MOMENT))
    assert _bills(_call(pipeline, "50", failed)) == [0]
    lives = _call(pipeline, "50", failed), _call(pipeline, None, failed)
    pipeline.deliver()
    pool, reader = pipeline.pools[Database.METERING], pipeline.reader("work.metering")
    build_runners(pool, reader, charge_failed_attempts=True)[0].step(50)
    assert _bills(*lives) == [1, 0]


def _expire(pipeline, seconds):
    expiry = Expiry(_settings(pipeline, abandon_after_seconds=seconds))
    while expiry.step(4):
        pass


@pytest.mark.scenario
def test_runs_abandoned_at_any_step_are_listed_and_then_closed(pipeline):
    """Reported usage is charged, the rest is released, and a late report is still billed."""
    idle, started, reported, closed = (Life(pipeline).admit() for _ in range(4))
    started.attempt()
    reported.usage(reported.attempt(), "50")
    closed.attempt()
    closed.close()
    silent = _call(pipeline, None)
    lives = _reserve(idle, "0"), idle, started, reported, closed, silent
    _expire(pipeline, 3600)
    assert _bills(*lives) == _causes(*lives) == [None] * 6
    assert _causes(*lives, stuck_after_seconds=0) == [
        "not_started",
        *["not_closed"] * 3,
        "outcome_missing",
        "usage_missing",
    ]
    _expire(pipeline, 0.001)
    _expire(pipeline, 0.001)
    assert _bills(*lives) == [0, 0, 0, 1, 0, 0]
    silent.usage(silent.attempts[0], "100")
    assert _bills(silent) == [2]


def test_expiry_never_overwrites_a_report_that_races_with_it(pipeline):
    """The report arrives just after expiry has found none."""
    life, read = _call(pipeline, None), store.usage

    def racing(connection, attempt, *rest):
        found = read(connection, attempt, *rest)
        if attempt == life.attempts[0].id:
            life.usage(life.attempts[0], "50")
        return found

    with mock.patch.object(store, "usage", racing):
        _expire(pipeline, 0.001)
    assert _bills(life) == [1]


@pytest.mark.req("RCP-08")
def test_the_producer_checks_each_receipt_itself(pipeline):
    """Valid receipts of other events do not pass, although operations answers `found`."""
    _bills(_call(pipeline, "1"), _call(pipeline, "1"))
    for producer in PRODUCERS:
        reader = pipeline.reader(f"dispatch.{producer}")
        check = check_receipts(_settings(pipeline), producer, reader)
        assert (check.checked >= 2, check.failed) == (True, 0)
        mixing = mock.Mock(call=lambda read, asked, reader=reader: reader.call(read, asked[1:] + asked[:1]))
        assert check_receipts(_settings(pipeline), producer, mixing).failed == check.checked


@pytest.mark.scenario
@pytest.mark.req("AMB-41")
def test_event_partitions_are_created_under_stored_facts(pipeline):
    """Splitting detaches the partition that holds the facts' events; billing goes on afterwards."""
    life = _call(pipeline, "50")
    assert _bills(life) == [1]
    for name, database in pipeline.databases.items():
        assert seapost(["retention", "partitions", "--dsn", database.dsn]) == 0
        with pipeline.connect(name) as connection:
            assert (
                connection.execute("select from pg_inherits where inhparent = 'seapost.event'::regclass").rowcount > 1
            )
    life.usage(life.attempts[0], "100")
    assert _bills(life) == [2]
