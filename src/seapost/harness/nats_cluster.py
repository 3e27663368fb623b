"""A temporary NATS server or cluster on loopback, whose nodes can be killed and wiped."""

import json
import shutil
import socket
import subprocess
import time
from pathlib import Path
from typing import Final, Self

from seapost.harness.chaos import Deadline
from seapost.harness.scratch import free_ports
from seapost.harness.supervisor import DemoFailed, last_lines

HOST: Final = "127.0.0.1"
START_SECONDS_MAX: Final = 30.0


def find_nats_server() -> str | None:
    """The path of `nats-server`, which Debian installs outside a user's `PATH`; None if it is not installed."""
    return shutil.which("nats-server") or shutil.which("nats-server", path="/usr/sbin")


class NatsCluster:
    """JetStream servers named `0`, `1`, … that run inside a `with` block. Methods act on all nodes unless given some.

    Args:
        folder: for configuration, logs and storage.
        nodes: 1 starts a standalone server.
        config: further lines for each server's configuration file.
    """

    def __init__(self, folder: Path, nodes: int = 3, *, config: str = "") -> None:
        program = find_nats_server()
        if program is None:
            raise DemoFailed("nats-server is not installed; on Debian, run: apt-get install nats-server")
        self._program, self._folder = program, folder.absolute()
        self._processes: dict[int, subprocess.Popen[bytes]] = {}
        ports = free_ports(2 * nodes)
        self._ports, routes = ports[:nodes], [f"{HOST}:{port}" for port in ports[nodes:]]
        self.urls = [f"nats://{HOST}:{port}" for port in self._ports]
        folder.mkdir(parents=True, exist_ok=True)
        for node, port in enumerate(self._ports):
            store = json.dumps(str(self.storage(node)), ensure_ascii=False)
            lines = [f'server_name: "{node}"', f'listen: "{HOST}:{port}"', config]
            lines.append(f"jetstream {{ store_dir: {store}, max_file_store: 64GB }}")
            if nodes > 1:
                peers = json.dumps([f"nats://{route}" for route in routes])
                lines.append(f'cluster {{ name: "c{ports[0]}", listen: "{routes[node]}", routes: {peers} }}')
            (folder / f"{node}.conf").write_text("\n".join(lines) + "\n", encoding="utf-8")

    @property
    def url(self) -> str:
        """A destination URL that lists every node."""
        return ",".join(self.urls)

    def __enter__(self) -> Self:
        try:
            self.start()
        except BaseException:
            self.kill()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()

    def storage(self, node: int) -> Path:
        """A node's JetStream directory."""
        return self._folder / f"store-{node}"

    def start(self) -> None:
        """Start the nodes that are down and wait until they accept connections. Elections may still be running."""
        for node in set(range(len(self._ports))) - self._processes.keys():
            with (self._folder / f"{node}.log").open("ab") as log:
                command = [self._program, "-c", str(self._folder / f"{node}.conf")]
                self._processes[node] = subprocess.Popen(command, stdout=log, stderr=log)  # noqa: S603
        deadline = Deadline(START_SECONDS_MAX)
        for node, process in self._processes.items():
            while not _is_listening(self._ports[node]):
                if process.poll() is not None or deadline.is_over:
                    raise DemoFailed(f"nats-server did not start:\n{last_lines(self._folder / f'{node}.log')}")
                time.sleep(0.01)

    def kill(self, *nodes: int) -> None:
        """Send SIGKILL and wait for the processes to exit."""
        processes = [self._processes.pop(node) for node in list(self._processes) if not nodes or node in nodes]
        for process in processes:
            process.kill()
        for process in processes:
            process.wait()

    def wipe(self, *nodes: int) -> None:
        """Kill the nodes and delete their storage."""
        self.kill(*nodes)
        for node in nodes or range(len(self._ports)):
            shutil.rmtree(self.storage(node))


def _is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((HOST, port)) == 0
