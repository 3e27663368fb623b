"""Keeps a Django project's writes in the database that has their event or receipt."""
# pyright: basic
# Django has no types of its own.

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from typing import Any, Final

from django.apps import apps
from django.conf import settings
from django.db import DEFAULT_DB_ALIAS, connections, router
from django.db.backends.signals import connection_created
from psycopg import sql
from psycopg.pq import TransactionStatus

from seapost.model.errors import AppendOutsideTransaction

_QUOTED: Final = re.compile(r"""--[^\n]*|/\*.*?\*/|'[^']*'|"[^"]*"|`[^`]*`""", re.DOTALL)
_WRITE: Final = re.compile(
    r"(?:^|;)(?![\s(]*(?:(?:select|with|values|table|show|explain|set|reset|begin|start|commit|rollback|savepoint"
    r"|release|declare|fetch|close|pragma)\b|;|$))"
    r"|\b(?:into|delete\s+from|update\s+(?!of\b)[^;()]*?\bset)\b"
)
_WRITTEN_ELSEWHERE: Final = "seapost_written_elsewhere"


def is_write(statement: object) -> bool:
    """Whether the text of a statement changes data. It does not show what a function in a query does."""
    return _WRITE.search(keywords_of(statement)) is not None


def keywords_of(statement: object) -> str:
    """The text of a statement in lower case, without comments, strings and quoted names."""
    text = statement.as_string(None) if isinstance(statement, sql.Composable) else statement
    text = text.decode(errors="replace") if isinstance(text, bytes) else str(text)
    return _QUOTED.sub(" ", text).lower()


def routed_models() -> Iterator[tuple[str, str | None]]:
    """Each model that is not Django's own, and the alias that it is written to; None if a router cannot tell yet."""
    for model in apps.get_models():
        if not model.__module__.startswith("django."):
            try:
                alias = router.db_for_write(model)
            except Exception:  # noqa: BLE001 - a router may need a request or an instance
                alias = None
            yield f"{model.__module__}.{model.__name__}", alias


def routed_alias() -> str | None:
    """The alias to which the routers send every model, if there is one."""
    aliases = {alias for _, alias in routed_models()} if router.routers else set()
    return aliases.pop() if len(aliases) == 1 else None


def project_alias() -> str:
    """The database that has Seapost's schema. The routers decide if `default` is left empty."""
    options = getattr(settings, "SEAPOST", None)
    if isinstance(options, dict) and isinstance(options.get("DATABASE"), str):
        return options["DATABASE"]
    is_empty = connections.settings[DEFAULT_DB_ALIAS]["ENGINE"] == "django.db.backends.dummy"  # pyright: ignore[reportIndexIssue]
    return (is_empty and routed_alias()) or DEFAULT_DB_ALIAS


def default_alias() -> str:
    """The alias to use without `using`: the project's if it has all models. Another could lack events and receipts."""
    alias = project_alias()
    return alias if alias != DEFAULT_DB_ALIAS and alias == routed_alias() else DEFAULT_DB_ALIAS


def append_alias() -> str:
    """The alias of an append without `using`. Only an open transaction can take the event."""
    alias = default_alias()
    return alias if connections[alias].in_atomic_block or not _is_open(project_alias()) else project_alias()


def _is_open(alias: str) -> bool:
    return alias in connections and connections[alias].in_atomic_block


def refuse_stray_change(connection: Any) -> None:  # noqa: ANN401 - Django's connection wrapper
    """Raise if this transaction has changed nothing, while its thread has changed another database."""
    callbacks, other = getattr(connection, _WRITTEN_ELSEWHERE, (None, None))
    if callbacks is not connection.run_on_commit:
        other = None
    others = [one for one in connections.all(initialized_only=True) if one is not connection and one.in_atomic_block]
    if not (other or others) or _has_written(connection):
        return
    if other := other or next((one.alias for one in others if _has_written(one)), None):
        raise AppendOutsideTransaction(
            f"The change went to the database {other!r}, but the event would commit separately, in "
            f"{connection.alias!r}. Append where the change is, inside transaction.atomic(using={other!r}). If the two "
            f"are unrelated, pass using={connection.alias!r}"
        )


def _has_written(connection: Any) -> bool:  # noqa: ANN401 - as above
    driver = connection.connection
    if connection.vendor != "postgresql" or driver is None:
        return False
    if driver.info.transaction_status != TransactionStatus.INTRANS:
        return driver.info.transaction_status != TransactionStatus.IDLE  # Django reports a failed transaction
    return driver.execute("select pg_catalog.pg_current_xact_id_if_assigned() is not null").fetchone()[0]


def _note_write(execute: Callable[..., object], statement: object, *arguments: Any) -> object:
    """Note a write in the open transactions of the thread's other connections."""
    writer = arguments[-1]["connection"]
    others = [one for one in connections.all(initialized_only=True) if one is not writer and one.in_atomic_block]
    if others and is_write(statement):
        for one in others:  # Django replaces the list of callbacks when the transaction ends
            setattr(one, _WRITTEN_ELSEWHERE, (one.run_on_commit, writer.alias))
    return execute(statement, *arguments)


def _watch(connection: Any, **_: object) -> None:  # noqa: ANN401 - as above
    if len(connections.settings) > 1 and _note_write not in connection.execute_wrappers:  # pyright: ignore[reportArgumentType]
        connection.execute_wrappers.insert(0, _note_write)  # an open `execute_wrapper` block removes the last one


connection_created.connect(_watch)
