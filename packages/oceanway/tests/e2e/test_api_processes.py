"""Two `oceanway api` processes on one installation."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from decimal import Decimal
from threading import Barrier

import psycopg
import pytest

from oceanway.api.keys import create_key
from oceanway.client import Client, InsufficientFunds
from oceanway.demo import supervise
from oceanway.installation.layout import Database
from oceanway.upkeep.windows import check_windows
from seapost.harness import Supervisor, free_ports

CALLERS = 200


@pytest.mark.scenario
@pytest.mark.req("REF-59")
def test_concurrent_admissions_on_two_processes_never_exceed_the_balance(database_server):
    """All 200 start together, and exactly those that fit succeed. A repeat on the other process holds nothing more."""
    with ExitStack() as stack:
        folder = stack.enter_context(supervise.open_folder())
        processes = stack.enter_context(closing(Supervisor(folder / supervise.PRIVATE)))
        platform = stack.enter_context(supervise.open_platform(folder, database_server.dsn()))
        stack.callback(processes.close)
        billing = stack.enter_context(psycopg.connect(platform.dsns[Database.BILLING], autocommit=True))
        key, clients = create_key(billing), []
        for port in free_ports(2):
            processes.start(f"api-{port}", *supervise.OCEANWAY, "api", f"--port={port}", f"--config={platform.config}")
            clients.append(stack.enter_context(Client(f"http://{supervise.HOST}:{port}", key, retry_seconds=90)))
        clients[0].create_account("acme")
        clients[1].top_up("acme", 10, reference="first")
        clients[0].publish_prices("media", {"images": "0.1"})
        start = Barrier(CALLERS)

        def admit(number):
            start.wait(60)
            try:
                clients[number % 2].admit("acme", "media", reserve="0.3", run_id=str(number), own_run=number % 9 == 0)
            except InsufficientFunds:
                return None
            other = clients[1 - number % 2]
            return other.admit("acme", "media", reserve="0.3", run_id=str(number)).id

        with ThreadPoolExecutor(CALLERS) as threads:
            admitted = set(threads.map(admit, range(CALLERS))) - {None}
        account = clients[0].account("acme")
        assert (len(admitted), account.reserved, account.available) == (33, Decimal("9.9"), Decimal("0.1"))
        assert {run.id for run in clients[1].runs([str(number) for number in range(CALLERS)])} == admitted
        assert check_windows(billing).is_complete
