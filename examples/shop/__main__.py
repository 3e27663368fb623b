"""`python -m examples.shop`: both services, the dispatcher between them, some orders, and their invoices.

Both services run under uvicorn, on an embedded PostgreSQL server.
"""

import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Generator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from pathlib import Path
from typing import Final

import httpx
import psycopg

from examples.shop import billing, migrations
from seapost.database import EmbeddedServer
from seapost.harness import free_port
from seapost.runtime import migrate

ORDERS: Final = 20
CANCELLED: Final = 5
SECONDS_MAX: Final = 60.0
POLL_SECONDS: Final = 0.1


def main() -> int:
    """Place orders, cancel some, and compare the invoices; 0 when every one is right."""
    with tempfile.TemporaryDirectory(prefix="seapost-shop-") as name, ExitStack() as stack:
        folder = Path(name)
        folder.chmod(0o755)  # as root, the server runs as a user of its own and must get in
        server = stack.enter_context(EmbeddedServer(folder / "postgres"))
        with psycopg.connect(server.dsn(), autocommit=True) as admin:
            admin.execute("create database orders")
            admin.execute("create database billing")
        migrations.upgrade(server.dsn("orders"))
        migrate(server.dsn("billing"))

        init = [Path(sys.executable).with_name("seapost"), "init", "--keys"]
        private, public = (line.partition("=")[2] for line in subprocess.check_output(init, text=True).split())
        orders_port, billing_port = free_port(), free_port()
        of_orders = {
            "DATABASE_URL": server.dsn("orders"),
            "SEAPOST_WORKLOAD_PRIVATE_KEY": private,
            "SEAPOST_DESTINATIONS_BILLING_URL": f"http://127.0.0.1:{billing_port}{billing.MOUNT}/seapost/v1/deliveries",
            "SEAPOST_DESTINATIONS_BILLING_ALLOW_NETWORKS": "127.0.0.1",
        }
        of_billing = {"DATABASE_URL": server.dsn("billing"), "SEAPOST_RECEIVER_PUBLIC_KEYS": public}
        stack.enter_context(service("examples.shop.billing", billing_port, of_billing))
        stack.enter_context(service("examples.shop.orders", orders_port, of_orders))
        wrong = trade(f"http://127.0.0.1:{orders_port}", f"http://127.0.0.1:{billing_port}")
    print(f"orders={ORDERS} cancelled={CANCELLED} wrong_invoices={wrong}")
    return int(wrong > 0)


def trade(orders_url: str, billing_url: str) -> int:
    """Place and cancel orders, and return the number of wrong invoices."""
    wanted = {f"order-{number}": 100 + number for number in range(ORDERS)}
    with httpx.Client(base_url=orders_url) as shop, httpx.Client(base_url=billing_url) as office:
        until("the services", lambda: answers(shop) and answers(office))
        for order_id, cents in wanted.items():
            order = {"id": order_id, "customer": "somebody", "cents": cents}
            shop.post("/orders", json=order).raise_for_status()
        for order_id in list(wanted)[:CANCELLED]:
            shop.delete(f"/orders/{order_id}").raise_for_status()
            wanted[order_id] = 0
        until("the invoices", lambda: all(owed(office, order_id) == cents for order_id, cents in wanted.items()))
        return sum(owed(office, order_id) != cents for order_id, cents in wanted.items())


def owed(office: httpx.Client, order_id: str) -> int | None:
    """The invoiced amount of an order, or None if it has no invoice yet."""
    answer = office.get(f"/invoices/{order_id}")
    return answer.json()["cents"] if answer.is_success else None


def answers(client: httpx.Client) -> bool:
    """Whether a service listens."""
    try:
        return client.get("/openapi.json").is_success
    except httpx.TransportError:
        return False


def until(what: str, condition: Callable[[], bool]) -> None:
    """Wait for something that other processes do."""
    deadline = time.monotonic() + SECONDS_MAX
    while not condition():
        if time.monotonic() > deadline:
            message = f"timed out after {SECONDS_MAX:g} s waiting for {what}"
            raise TimeoutError(message)
        time.sleep(POLL_SECONDS)


def service(module: str, port: int, environment: dict[str, str]) -> AbstractContextManager[None]:
    """One of our services under uvicorn."""
    command = [sys.executable, "-m", "uvicorn", f"{module}:from_environment", "--factory", f"--port={port}"]
    return running(Path.cwd(), [*command, "--log-level=warning"], environment)


@contextmanager
def running(folder: Path, command: list[str], environment: dict[str, str]) -> Generator[None]:
    """Run a process and shut it down gracefully at the end of the block."""
    process = subprocess.Popen(command, cwd=folder, env=with_path(environment), stdout=subprocess.DEVNULL)
    try:
        yield
    finally:
        process.terminate()
        process.wait(SECONDS_MAX)


def with_path(environment: dict[str, str]) -> dict[str, str]:
    """The environment of a child, which finds this package as we do."""
    return os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)} | environment


if __name__ == "__main__":
    sys.exit(main())
