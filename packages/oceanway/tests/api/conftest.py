"""The API on a real port and five real databases. Tests decide when the pipeline runs, and each has its own tenant."""

import asyncio
import io
import secrets
import sys
from contextlib import ExitStack
from dataclasses import dataclass
from datetime import timedelta
from threading import Thread

import httpx
import pytest

from oceanway.api.app import create_app
from oceanway.api.forwarder import DATABASES, Forwarder
from oceanway.api.keys import Scope, create_key
from oceanway.cli.main import run
from oceanway.client import Client
from oceanway.installation.layout import Database
from oceanway.installation.schemas import api_tree
from oceanway.upkeep.windows import check_windows
from packages.oceanway.tests.kit.pipeline import Pipeline
from seapost.database.installer import migrate
from seapost.database.pool import open_pool, open_sync_pool
from seapost.runtime.http import HttpServer, listen, url_of

pytest.register_assert_rewrite("packages.oceanway.tests.kit.books")


@dataclass
class Api:
    """A running API."""

    url: str
    pipeline: Pipeline
    forwarder: Forwarder
    pools: dict

    def key(self, tenant=None, scopes=Scope):
        """Create a key, by default for a new tenant."""
        with self.pipeline.connect(Database.BILLING) as connection:
            return create_key(connection, tenant or secrets.token_hex(4), scopes)

    def sql(self, statement, *arguments):
        """Run a statement in billing's database."""
        with self.pipeline.connect(Database.BILLING) as connection:
            connection.execute(statement, arguments)

    def settle(self):
        """Close all windows, and forward and bill everything that is due."""
        for _ in range(2):  # a call's own run gets its usage after its finalization
            self.forwarder.step(1000)
            self.pipeline.settle()

    def prove(self):
        """Check calls and windows with the auditor's rights."""
        with self.pipeline.connect(Database.BILLING) as connection:
            connection.execute("set role oceanway_auditor")
            return check_windows(connection)


@pytest.fixture(scope="module")
def api(database_server):
    """Run the API with the rights of its production roles."""
    with ExitStack() as stack:
        pipeline = Pipeline.open(database_server)
        stack.callback(pipeline.close)
        migrate(pipeline.databases[Database.BILLING].dsn, tree=api_tree())
        pools = {
            name: stack.enter_context(
                open_sync_pool(pipeline.databases[name].dsn, part="api", role=f"oceanway_{name}_service")
            )
            for name in DATABASES
        }
        listener = stack.enter_context(listen())
        dsn = pipeline.databases[Database.BILLING].dsn
        fast = open_pool(dsn, part="api-calls", role="oceanway_billing_service", autocommit=True)
        server = HttpServer(create_app(pools[Database.BILLING], fast), ws="none")

        async def serve():
            async with fast:
                await server.serve([listener])

        thread = Thread(target=lambda: asyncio.run(serve()))
        thread.start()
        stack.callback(thread.join)
        stack.callback(server.stop)
        yield Api(url_of(listener), pipeline, Forwarder(pools, lease=timedelta(0), window_age=timedelta(0)), pools)


@pytest.fixture
def tenant():
    """Name a new tenant."""
    return secrets.token_hex(4)


@pytest.fixture
def client(api, tenant):
    """Give a client whose account `acme` holds 1 USD, with the price book `mini`."""
    with Client(api.url, api.key(tenant), retry_seconds=0) as client:
        client.create_account("acme")
        client.top_up("acme", 1, reference="first")
        client.publish_prices("mini", {"input_tokens": "0.15", "output_tokens": "0.60"}, per=1_000_000)
        yield client


@pytest.fixture
def http(api, tenant, client):
    """Give a plain HTTP client of the same tenant."""
    _ = client
    headers = {"authorization": f"Bearer {api.key(tenant)}", "content-type": "application/json"}
    with httpx.Client(base_url=api.url, headers=headers, trust_env=False) as http:
        yield http


@pytest.fixture
def oceanway(api, tenant, monkeypatch, capsys):
    """Run a command for the tenant, and give its exit code, output and errors. With `typed`, it is on a terminal."""
    monkeypatch.setenv("OCEANWAY_API_URL", api.url)
    monkeypatch.setenv("OCEANWAY_API_KEY", api.key(tenant))

    def command(*arguments, typed=None):
        with monkeypatch.context() as terminal:
            terminal.setattr(sys, "stdin", io.StringIO(typed))
            for stream in (sys.stdin, sys.stderr):
                terminal.setattr(stream, "isatty", lambda: typed is not None)
            return run(list(arguments)), *capsys.readouterr()

    return command
