"""Versions of the operations view for `seapost projection`: `oceanway.operations.versions:view_2`, or another number.

| Attribute | |
|---|---|
| `view_2` | version 2 of the projection; it uses stored read results instead of calling other services |
| `routes_2` | the release that routes new events to that version, for `seapost routes apply` |

A new version needs no new code: all versions share the same tables, keyed by version number.
"""

import re
from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import Any, Final

from psycopg import Connection

from oceanway.contracts.release import PROJECTION, application
from oceanway.installation.layout import Kind, process_of
from oceanway.installation.settings import load_settings
from oceanway.pipeline.operations.answers import KeptAnswers
from oceanway.pipeline.operations.projector import build_projection
from seapost import Application, Projection
from seapost.internal import connect, part_dsn

SERVER: Final = process_of(Kind.SERVE, PROJECTION[0])
"""The process whose login may apply events to the view, but cannot append any (F39)."""
_NAME: Final = re.compile(r"(view|routes)_([0-9]+)")


def __getattr__(name: str) -> Projection | Application:
    found = _NAME.fullmatch(name)
    if found is None:
        message = f"module {__name__!r} has no attribute {name!r}"
        raise AttributeError(message)
    kind, version = found.groups()
    return rebuilt(version, _configured) if kind == "view" else application((PROJECTION[0], version))


def rebuilt(version: str, dsn_of: Callable[[], str]) -> Projection:
    """A version that is rebuilt from this database's data. `dsn_of` is called when a stored read result is needed."""
    return build_projection(KeptAnswers(_Sessions(dsn_of)), version=version)


def _configured() -> str:
    return load_settings().process_dsn(SERVER)


class _Sessions:
    """Opens a session per call, because few events need a stored read result."""

    def __init__(self, dsn_of: Callable[[], str]) -> None:
        self._dsn_of = dsn_of

    def connection(self) -> AbstractContextManager[Connection[Any]]:
        """A session that ends with the call."""
        return connect(part_dsn(self._dsn_of(), "kept", program="oceanway"))
