"""Runs an operator function and prints its result."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from typing import cast

from orbit.cli.databases import changed
from orbit.cli.exit_codes import ExitCode
from orbit.store import operator
from orbit.store.database import Database
from seapost.internal import Fields, Output, Table


def report(dsn: str | None, as_json: bool, work: Callable[[Database], Awaitable[Mapping[str, object]]]) -> ExitCode:
    """Print the object that `work` returns."""
    members = asyncio.run(changed(dsn, work))
    Output(as_json=as_json).emit(members, Fields({name: _cell(value) for name, value in members.items()}))
    return ExitCode.DONE


def report_list(dsn: str | None, as_json: bool, kind: operator.Listed, namespace: str | None) -> ExitCode:
    """Print all objects of one kind."""
    items = asyncio.run(changed(dsn, lambda database: operator.list_objects(database, kind, namespace)))
    rows = [[_cell(value) for value in item.values()] for item in items]
    Output(as_json=as_json).emit({"items": items}, Table(tuple(items[0]), rows) if items else f"no {kind}")
    return ExitCode.DONE


def _cell(value: object) -> object:
    return ",".join(cast("list[str]", value)) or None if isinstance(value, list) else value
