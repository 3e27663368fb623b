"""Plain model calls as a workload: one attempt per run, charged for input and output tokens."""

import time
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from decimal import Decimal
from hashlib import sha256
from typing import Any, Final

from psycopg import Connection

from oceanway.contracts.facts.admission import RunAdmissionManifest
from oceanway.contracts.facts.execution import ChargeDimension, ResultSucceeded
from oceanway.contracts.subject import RunFields
from oceanway.installation.layout import Database
from oceanway.pipeline.billing import admission as billing
from oceanway.pipeline.core import transactions as core
from oceanway.pipeline.execution import transactions as execution
from oceanway.pipeline.execution.documents import attempt_manifest, eligibility_fact
from oceanway.pipeline.gateway import documents as reports
from oceanway.pipeline.gateway import transactions as gateway
from seapost.internal import write_timestamp

PRICES: Final = {"input": Decimal("0.0000025"), "output": Decimal("0.00001")}
ACCOUNTS: Final = 20
BATCH: Final = 100


class Calls:
    """Submits runs on autocommit connections, one for each database."""

    def __init__(self, sessions: Mapping[Database, Connection[Any]]) -> None:
        self._sessions = sessions
        self._count = 0
        books = sessions[Database.BILLING]
        for unit, price in PRICES.items():
            billing.enter_price(books, billing.PriceKey("calls", "1", unit, "USD"), price)
        for number in range(ACCOUNTS):
            billing.open_account(books, f"caller-{number}", "USD")
            billing.deposit(books, f"caller-{number}", f"caller-{number}", Decimal(10**6))

    def burst(self, runs: int) -> None:
        """Submit complete runs in batches, as fast as possible."""
        for start in range(0, runs, BATCH):
            self._execute(self.admit(min(BATCH, runs - start)))

    def steady(self, runs: int, rate: int) -> list[float]:
        """Submit runs one by one, at most `rate` a second; the seconds that each admission took."""
        took: list[float] = []
        for _ in range(runs):
            began = time.monotonic()
            admitted = self.admit(1)
            took.append(time.monotonic() - began)
            self._execute(admitted)
            time.sleep(max(0.0, began + 1 / rate - time.monotonic()))
        return took

    def admit(self, runs: int) -> list[RunAdmissionManifest]:
        """Reserve the money; this is what a model call must wait for."""
        now, first, self._count = write_timestamp(datetime.now(UTC)), self._count, self._count + runs
        manifests = [
            core.admission_manifest(
                RunFields(
                    tenant_kind="organization",
                    tenant_id=f"caller-{number % ACCOUNTS}",
                    workspace_id="main",
                    billing_account_id=f"caller-{number % ACCOUNTS}",
                    billing_reservation_id=f"hold-{number}",
                    run_id=f"call-{number}",
                ),
                steps={"call": list(PRICES)},
                created_at=now,
            )
            for number in range(first, self._count)
        ]
        admissions = [billing.ReservationAdmission(one, Decimal(1), "USD") for one in manifests]
        billing.admit_many(self._sessions[Database.BILLING], admissions)
        return manifests

    def _execute(self, runs: Sequence[RunAdmissionManifest]) -> None:
        now = write_timestamp(datetime.now(UTC))
        route = reports.route_snapshot("calls", "provider", [], captured_at=now)
        charges = [
            ChargeDimension(
                charge_dimension_key=unit,
                usage_dimension_key=unit,
                quantity_unit=unit,
                currency="USD",
                price_book_ref="calls",
                price_book_version="1",
            )
            for unit in PRICES
        ]
        bindings = [
            reports.route_binding(route, execution_attempt_id=run.run_id, gateway_deployment_id="calls", bound_at=now)
            for run in runs
        ]
        attempts = [
            attempt_manifest(
                run,
                run_step_id="call",
                execution_attempt_id=run.run_id,
                binding=binding,
                charge_dimensions=charges,
                created_at=now,
            )
            for run, binding in zip(runs, bindings, strict=True)
        ]
        usage: list[reports.Statement] = []
        for attempt, binding in zip(attempts, bindings, strict=True):
            for unit in PRICES:
                record = sha256(f"{attempt.run_id} {unit}".encode()).hexdigest()
                evidence = reports.evidence(
                    binding,
                    "provider_usage",
                    unit,
                    value=str(int(record[:3], 16)),
                    measure=unit,
                    provider_record_digest=record,
                    observed_at=now,
                )
                usage.append(reports.Statement(attempt, binding, "provider_usage", unit, evidence))
        names = [run.run_id for run in runs]
        in_execution, in_gateway = self._sessions[Database.EXECUTION], self._sessions[Database.GATEWAY]
        core.admit_many(self._sessions[Database.CORE], [core.RunAdmission(run, "1", "USD") for run in runs])
        with in_execution.transaction():
            execution.open_runs(in_execution, runs)
            execution.register_attempts(in_execution, attempts)
            execution.start_attempts(in_execution, names)
        with in_gateway.transaction():
            gateway.bind_routes(in_gateway, [(route, binding) for binding in bindings])
            gateway.advance_availability(in_gateway, usage, recorded_at=now)
        with in_execution.transaction():
            facts = [eligibility_fact(attempt, ResultSucceeded(), finalized_at=now) for attempt in attempts]
            execution.finalize_eligibility(in_execution, facts)
            execution.close_runs(in_execution, names, closed_at=now)
