"""Health checks and metrics of all children, fetched from their loopback monitors for each request."""

import json
import math
import re
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from http.client import HTTPConnection, HTTPException
from typing import Final

from seapost.dispatcher.liveness import LoopStatus
from seapost.runtime.processes.job import LOOPBACK
from seapost.telemetry.catalog import HEALTHY

ANSWER_SECONDS_MAX: Final = 4.0
"""Longer than a child's own readiness check."""

_NAME: Final = re.compile(r"[{ ]")
_UNHEALTHY: Final = (
    f'# HELP {HEALTHY.name} {HEALTHY.help}\n# TYPE {HEALTHY.name} gauge\n{HEALTHY.name}{{part="dispatcher"}} 0.0\n'
)


class Health:
    """Args: ports: returns each child's monitor port, or None for a child that is not running."""

    def __init__(self, ports: Callable[[], Sequence[int | None]]) -> None:
        self._ports = ports

    def progress(self) -> list[LoopStatus]:
        """The loops of all children. A child that has exited is not hanging: the supervisor replaces it."""
        loops: list[LoopStatus] = []
        for index, answer in enumerate(self._ask("/livez")):
            if isinstance(answer, TimeoutError):
                loops.append(LoopStatus(f"process {index}", ANSWER_SECONDS_MAX, 0.0))
            elif isinstance(answer, str):
                loops += [
                    LoopStatus(f"process {index}: {one['name']}", one["ageSeconds"], one["limitSeconds"] or math.inf)
                    for one in json.loads(answer)["loops"]
                ]
        return loops

    def obstacles(self) -> list[str]:
        """Why any of the children cannot deliver."""
        return [
            f"process {index}: {obstacle}"
            for index, answer in enumerate(self._ask("/readyz"))
            for obstacle in (json.loads(answer)["obstacles"] if isinstance(answer, str) else ["no answer"])
        ]

    def exposition(self) -> bytes:
        """Every child's samples with a `process` label, grouped by metric as the text format requires."""
        families: dict[str, dict[str, None]] = {}
        for index, answer in enumerate(self._ask("/metrics")):
            lines: dict[str, None] = {}
            for line in filter(None, (answer if isinstance(answer, str) else _UNHEALTHY).split("\n")):
                if line.startswith("#"):
                    lines = families.setdefault(line.split()[2], {})
                    lines[line] = None
                else:
                    lines[_labelled(line, index)] = None
        return "".join(f"{line}\n" for lines in families.values() for line in lines).encode()

    def _ask(self, path: str) -> list[str | Exception | None]:
        ports = self._ports()
        with ThreadPoolExecutor(len(ports)) as threads:
            return list(threads.map(partial(_get, path), ports))


def _labelled(sample: str, index: int) -> str:
    name, rest = _NAME.split(sample, 1)
    return f'{name}{{process="{index}"' + ("," if sample[len(name)] == "{" else "} ") + rest


def _get(path: str, port: int | None) -> str | Exception | None:
    if port is None:
        return None
    try:
        with closing(HTTPConnection(LOOPBACK, port, timeout=ANSWER_SECONDS_MAX)) as connection:
            connection.request("GET", path)
            response = connection.getresponse()
            text = response.read().decode()
    except (OSError, HTTPException) as error:
        return error
    return text if text and response.status in {200, 503} else None
