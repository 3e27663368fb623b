"""Versions of the operations view for `seapost projection`: `oceanway.operations.versions:view_2`, or another number.

| Attribute | |
|---|---|
| `view_2` | version 2 of the projection; what owners once answered is read from what was kept, and nobody is asked |
| `routes_2` | the release whose events freeze that version, for `seapost routes apply` |

A new version of the same code needs no line of its own: its rows stand in the tables of all versions, under its number.
"""

from __future__ import annotations

import re
from contextlib import AbstractContextManager
from typing import TYPE_CHECKING, Any, Final

from oceanway.contracts.release import PROJECTION, application
from oceanway.installation.layout import Kind, process_of
from oceanway.installation.settings import load_settings
from oceanway.operations.answers import KeptAnswers
from oceanway.operations.projector import build_projection
from seapost.database import connect, part_dsn

if TYPE_CHECKING:
    from collections.abc import Callable

    from psycopg import Connection

    from seapost import Application, Projection

SERVER: Final = process_of(Kind.SERVE, PROJECTION[0])
"""Whose login may fold events into the view, and can append none (F39)."""
_NAME: Final = re.compile(r"(view|routes)_([0-9]+)")


def __getattr__(name: str) -> Projection | Application:
    found = _NAME.fullmatch(name)
    if found is None:
        message = f"module {__name__!r} has no attribute {name!r}"
        raise AttributeError(message)
    kind, version = found.groups()
    return rebuilt(version, _configured) if kind == "view" else application((PROJECTION[0], version))


def rebuilt(version: str, dsn_of: Callable[[], str]) -> Projection:
    """A version that is fed from what this database keeps; `dsn_of` is asked when an answer is looked for."""
    return build_projection(KeptAnswers(_Sessions(dsn_of)), version=version)


def _configured() -> str:
    return load_settings().process_dsn(SERVER)


class _Sessions:
    """A session for each call: few events need an answer."""

    def __init__(self, dsn_of: Callable[[], str]) -> None:
        self._dsn_of = dsn_of

    def connection(self) -> AbstractContextManager[Connection[Any]]:
        """A session that ends with the call."""
        return connect(part_dsn(self._dsn_of(), "kept", program="oceanway"))
