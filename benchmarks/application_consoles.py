"""Times the Orbit and OceanWay console pages: `python -m benchmarks.application_consoles [--rows N]`.

Tables are filled in SQL with triggers off. Each request runs in process, and includes connecting and rendering.
"""

import argparse
import asyncio
import statistics
import time
from typing import Final, LiteralString

import httpx
import psycopg

from oceanway import console as oceanway
from oceanway.installation.layout import Database
from oceanway.installation.settings import load_settings
from oceanway.runtime import installing
from orbit import console as orbit
from orbit.store import migrations
from seapost.console import Access, Console
from seapost.database import EmbeddedServer
from seapost.harness.scratch import scratch_folder

REQUESTS: Final = 7
GOAL_MILLISECONDS: Final = 300
ORBIT_PAGES: Final = (
    "/",
    "/queues",
    "/queues/q1",
    "/tasks",
    "/tasks?state=succeeded",
    "/task?id=t7",
    "/subscriptions",
    "/subscriptions/s1",
)
OCEANWAY_PAGES: Final = (
    "/",
    "/?period=month",
    "/accounts",
    "/account?id=a0&period=month",
    "/account?id=a7",
    "/stuck",
    "/cases",
)
_ORBIT: Final = """
insert into orbit.namespaces (namespace_id, name) values ('n', 'shop');
insert into orbit.event_stream_locks (namespace_id) values ('n');
insert into orbit.applications (application_id, namespace_id, name) values ('a', 'n', 'shop');
insert into orbit.queues (queue_id, namespace_id, name) select 'q' || i, 'n', 'q' || i from generate_series(0, 19) as i;
insert into orbit.tasks (task_id, namespace_id, application_id, queue_id, state, effect_policy, input_json, created_by)
select 't' || i, 'n', 'a', 'q' || mod(i, 20),
    case when i > %(rows)s * 0.8 then 'queued' when mod(i, 97) = 0 then 'needs_review' else 'succeeded' end,
    'unsafe', '{}', 'c'
from generate_series(1, %(rows)s) as i;
insert into orbit.event_subscriptions (subscription_id, namespace_id, name, legacy, status, owner_credential_id,
    queue_id, types, from_sequence, max_pending, max_attempts, pending_count)
select 's' || i, 'n', 's' || i, false, 'ACTIVE', 'c', 'q' || i, '{task.succeeded}', 0, 1000, 20, 1000
from generate_series(0, 19) as i;
insert into orbit.event_deliveries (delivery_id, namespace_id, subscription_id, event_id, state, legacy, event_sequence,
    attempt_budget, available_at, lease_epoch, lease_secret_sha256, lease_connection_id, lease_expires_at, acked_at)
select 'd' || i, 'n', 's' || mod(i, 20), 'e' || i, case when done then 'ACKED' else 'PENDING' end, false, i,
    20, now(), 1, sha256(''), 'c', now(), case when done then now() end
from generate_series(1, %(rows)s) as i, lateral (select i <= %(rows)s - 20000) as state (done)"""
_BILLING: Final = """
insert into billing.account (billing_account_id, currency) select 'a' || i, 'USD' from generate_series(0, 9999) as i;
insert into billing.reservation (billing_reservation_id, billing_account_id, run_id, tenant_kind, tenant_id,
    workspace_id, currency, reserved_amount, state, settled, exposure_open, run_admission_manifest_ref,
    run_admission_manifest_digest, run_admission_manifest, admitted_at)
select 'r' || i, 'a' || mod(i, 2) * mod(i, 10000), 'run' || i, 'organization', 't', 'w', 'USD', 1,
    case when mod(i, 100) = 0 then 'open' else 'finalized' end, (mod(i, 100) > 1)::int, (mod(i, 100) = 1)::int,
    'm' || i, '', '', now() - interval '29 days' * (1 - i * 4.0 / %(rows)s)
from generate_series(1, %(rows)s / 4) as i;
insert into billing.finalization_fence (billing_finalization_fence_id, billing_reservation_id, run_id, fence_revision,
    latest_work_generation, state, finalization_fact_ref)
select run_id, billing_reservation_id, run_id, 1, 1, replace(state, 'open', 'waiting_for_closure'),
    nullif(state, 'open')
from billing.reservation;
insert into billing.dimension_state (settlement_dimension_id, billing_reservation_id, run_step_id, execution_attempt_id,
    charge_dimension_key, exposure_state, exposure_amount, exposure_case_ref, last_event_id)
select run_id, billing_reservation_id, 's', 'a', 'tokens', case when exposure_open > 0 then 'open' else 'none' end,
    exposure_open, case when exposure_open > 0 then run_id end, gen_random_uuid()
from billing.reservation;
insert into billing.ledger_entry (billing_reservation_id, billing_account_id, settlement_dimension_id, kind, amount,
    source_ref, booked_at)
select billing_reservation_id, billing_account_id, run_id, 'settle', 0.25, generate_series(1, 4), admitted_at
from billing.reservation"""


def fill(dsn: str, statements: LiteralString, rows: int) -> None:
    """Load and vacuum one database."""
    with psycopg.connect(dsn, autocommit=True, cursor_factory=psycopg.ClientCursor) as connection:
        connection.execute("set session_replication_role = replica")
        connection.execute(statements, {"rows": rows})
        connection.execute("vacuum analyze")


async def measure(name: str, console: Console, paths: tuple[str, ...]) -> float:
    """Print each page's median and maximum in milliseconds, and return the highest median."""
    headers, medians = {"authorization": f"Bearer {console.access.token}"}, list[float]()
    async with httpx.AsyncClient(
        transport=httpx.ASGITransport(console), base_url="http://localhost", headers=headers
    ) as client:
        for path in paths:
            times: list[float] = []
            for _ in range(REQUESTS):
                started = time.perf_counter()
                (await client.get(path)).raise_for_status()
                times.append((time.perf_counter() - started) * 1_000)
            medians.append(statistics.median(times))
            print(f"{name:9}{path:30} median {medians[-1]:4.0f} ms, max {max(times):4.0f} ms", flush=True)
    return max(medians)


def main() -> int:
    """Exit with 1 if a page's median misses the goal."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rows", type=int, default=1_000_000, help="number of tasks, deliveries and charges")
    rows = parser.parse_args().rows
    with scratch_folder("consoles-") as folder, EmbeddedServer(folder / "data", durable=False) as server:
        migrations.up(server.dsn())
        fill(server.dsn(), _ORBIT, rows)
        console = orbit.create_console(server.dsn(), access=Access(), role="orbit_auditor")
        slowest = asyncio.run(measure("Orbit", console, ORBIT_PAGES))
        list(installing.prepare(folder / "oceanway.toml", server=server.dsn(), prefix="oceanway"))
        fill(server.dsn(f"oceanway_{Database.BILLING}"), _BILLING, rows)
        console = oceanway.create_console(load_settings(folder / "oceanway.toml"), access=Access())
        slowest = max(slowest, asyncio.run(measure("OceanWay", console, OCEANWAY_PAGES)))
    return int(slowest >= GOAL_MILLISECONDS)


if __name__ == "__main__":
    raise SystemExit(main())
