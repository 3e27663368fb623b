"""The processes: two `seapost dispatch`, two `seapost serve` or `consume`, and one producer.

They are the commands of the command line with settings in files and variables, as anybody would run them; nothing of
Seapost is called from inside the demo to make them work.
"""

import re
import socket
import time
from pathlib import Path
from typing import Final

from examples.flights.databases import SOURCE, Databases
from examples.flights.events import MILEAGE, PUNCTUALITY
from examples.flights.producer import ProducerSettings
from examples.flights.settings import BATCH_SIZE, CALL_SECONDS_MAX, LEASE_SECONDS
from seapost.harness import Deadline, DemoFailed, Supervisor, free_ports
from seapost.runtime.keys import ensure_pair

DISPATCHERS: Final = ("dispatcher-1", "dispatcher-2")
CONSUMERS: Final = (PUNCTUALITY, MILEAGE)
PRODUCER: Final = "producer"
HOST: Final = "127.0.0.1"
START_SECONDS_MAX: Final = 60.0
CONNECT_SECONDS_MAX: Final = 0.2
PAUSE_SECONDS: Final = 0.02
SEAPOST: Final = ("-c", "from seapost.cli.main import main; main()")
PRELOAD: Final = ("seapost.cli.main", "seapost.runtime.http", "seapost.server.receiver", "examples.flights.consumers")

_OWNER: Final = re.compile(r'"event": "dispatcher.started".*"owner": "([^"]+)"')

_DISPATCH_FILE: Final = """\
[dispatcher]
recover_every_seconds = 0.25
poll_seconds = [0.005, 0.05, 0.2]
drain_seconds = 5

[workload]
private_key_file = "signing.pem"
"""
_DESTINATION: Final = """
[destinations.{name}]
url = "{url}"
allow_networks = ["127.0.0.0/8"]
batch_size = {batch_size}
lanes = 1
lease_seconds = {lease_seconds}
timeout_seconds = {call_seconds_max}
backoff_min_seconds = 0.05
backoff_base_seconds = 0.1
backoff_max_seconds = 1
breaker_open_seconds = 0.25
"""
_SERVE_FILE: Final = """\
[receiver]
host = "{host}"
port = {port}
public_key_files = ["verifying.pem"]
drain_seconds = 5
"""
_CONSUME_FILE: Final = """\
[receiver]
public_key_files = ["verifying.pem"]
drain_seconds = 5

[workload]
private_key_file = "{name}/signing.pem"

[monitor]
port = {port}

[destinations.{name}]
url = "{url}"
"""


class Workers:
    """The commands of one run, with their files in a folder of their own.

    Args:
        folder: where settings and keys are written, for this user only.
        broker_url: deliver through this broker instead of HTTP.
    """

    def __init__(self, folder: Path, databases: Databases, broker_url: str | None = None) -> None:
        self._command = "consume" if broker_url else "serve"
        self._folder = folder
        self._databases = databases
        names: tuple[str, ...] = (*CONSUMERS, *DISPATCHERS)
        self.ports: dict[str, int] = dict(zip(names, free_ports(len(names)), strict=True))
        _write_keys(folder)
        destinations = [
            _DESTINATION.format(
                name=name,
                url=broker_url or f"http://{HOST}:{self.ports[name]}/seapost/v1/deliveries",
                batch_size=BATCH_SIZE,
                lease_seconds=LEASE_SECONDS,
                call_seconds_max=CALL_SECONDS_MAX,
            )
            + (f'consumer_key_files = ["{name}/verifying.pem"]\n' if broker_url else "")
            for name in CONSUMERS
        ]
        (folder / "dispatch.toml").write_text(_DISPATCH_FILE + "".join(destinations), encoding="utf-8")
        for name in CONSUMERS:
            text = _SERVE_FILE.format(host=HOST, port=self.ports[name])
            if broker_url:
                _write_keys(folder / name)
                text = _CONSUME_FILE.format(name=name, port=self.ports[name], url=broker_url)
            (folder / f"{name}.toml").write_text(text, encoding="utf-8")

    def start(self, supervisor: Supervisor) -> None:
        """Start consumers and dispatchers, and return when all of them are up.

        Raises:
            DemoFailed: one does not come up; the message holds the end of its log.
        """
        for name in CONSUMERS:
            supervisor.start(
                name,
                *SEAPOST,
                self._command,
                f"examples.flights.consumers:{name}",
                environment={
                    "SEAPOST_CONFIG": str(self._folder / f"{name}.toml"),
                    "SEAPOST_CONSUMER_DSN": self._databases.dsns[name],
                    "SEAPOST_CONSUMER_ROLE": "seapost_consumer",
                },
            )
        for name in DISPATCHERS:
            supervisor.start(
                name,
                *SEAPOST,
                "dispatch",
                environment={
                    "SEAPOST_CONFIG": str(self._folder / "dispatch.toml"),
                    "SEAPOST_DATABASE_DSN": self._databases.source,
                    "SEAPOST_DATABASE_ROLE": "seapost_dispatcher",
                    "SEAPOST_MONITOR_PORT": str(self.ports[name]),
                },
            )
        deadline = Deadline(START_SECONDS_MAX)
        while not all(self.is_up(name) for name in self.ports):
            supervisor.tend()
            if deadline.is_over:
                waiting = ", ".join(name for name in self.ports if not self.is_up(name))
                raise DemoFailed(f"not ready after {START_SECONDS_MAX:.0f} s: {waiting}")
            time.sleep(PAUSE_SECONDS)

    def start_producer(self, supervisor: Supervisor, settings: ProducerSettings) -> None:
        """Start appending."""
        dsn = self._databases.as_role(SOURCE, "producer")
        command = ["-m", "examples.flights.producer"]
        supervisor.start(PRODUCER, *command, environment=settings.to_environment(dsn), restarts=False)

    def name_in_facts(self, name: str) -> str:
        """A dispatcher's owner id, fresh with each start, as its log last told it; a consumer's own name."""
        if name in CONSUMERS:
            return name
        log = (self._folder / f"{name}.log").read_text(encoding="utf-8", errors="replace")
        return next((owner[-1] for owner in [_OWNER.findall(log)] if owner), name)

    def is_up(self, name: str) -> bool:
        """Whether a process answers on its port."""
        try:
            with socket.create_connection((HOST, self.ports[name]), CONNECT_SECONDS_MAX):
                return True
        except OSError:
            return False


def _write_keys(folder: Path) -> None:
    ensure_pair(folder / "signing.pem", folder / "verifying.pem")
