"""The process of one system: reads requests as lines of JSON, answers each with one line.

`python -m benchmarks.systems.host MODULE CLASS [ARGUMENT]`. Requests: `{"call": NAME, …}`; answers: `{"result": …}` or
`{"error": …}`. What a library prints goes to standard error, so that answers stay alone on standard output.
"""

import asyncio
import importlib
import json
import logging
import os
import platform
import sys
from dataclasses import asdict
from importlib.metadata import version
from typing import Any, TextIO

import uvloop

from benchmarks.systems.system import Drained, System


def main() -> None:
    """Serve one system until standard input ends."""
    answers = os.fdopen(os.dup(1), "w", encoding="utf-8")
    os.dup2(2, 1)
    logging.disable(logging.WARNING)
    _, module, name, *arguments = sys.argv
    system: System = getattr(importlib.import_module(module), name)(*arguments)
    uvloop.run(_serve(system, answers))


async def _serve(system: System, answers: TextIO) -> None:
    loop = asyncio.get_running_loop()
    while line := await loop.run_in_executor(None, sys.stdin.readline):
        request: dict[str, Any] = json.loads(line)
        try:
            answer = {"result": await _answer(system, request.pop("call"), request)}
        except Exception as error:  # noqa: BLE001 - a library may raise anything; the report shows it
            answer = {"error": f"{type(error).__name__}: {error}"[:2_000]}
        answers.write(json.dumps(answer) + "\n")
        answers.flush()
    await system.close()


async def _answer(system: System, call: str, request: dict[str, Any]) -> object:
    result = await getattr(system, call)(**request)
    if call == "setup":
        versions = {"python": platform.python_version(), "uvloop": version("uvloop")} | system.versions()
        return {"versions": versions, "settings": system.settings}
    return asdict(result) if isinstance(result, Drained) else result


if __name__ == "__main__":
    main()
