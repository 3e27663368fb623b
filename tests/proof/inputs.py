"""Which rows and columns a proof of completeness stands on, and which columns say nothing to it.

The columns come from the catalogue, so one that is added later is altered as well, unless it is named here with a
reason.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final, LiteralString, NamedTuple

import psycopg
from psycopg import sql

from tests.kit import accounts as kit

VERSION: Final = "2"


@dataclass(frozen=True, slots=True)
class Input:
    """One table.

    Attributes:
        rows: the condition that picks the rows of the version.
        key: the column that is altered in a copy of a row; None: no copy of it can be a row of the version.
        silent: columns from which nothing follows, each with the reason.
    """

    table: str
    rows: LiteralString = "true"
    key: str | None = None
    silent: Mapping[str, str] = field(default_factory=dict[str, str])


_OF_VERSION: Final = "projection_name = 'accounts' and projection_version = '2'"
_SLOT: Final = {"slot": "the sums of all slots are added up"}

INPUTS: Final = (
    Input("seapost.event", key="event_id"),
    Input("seapost.accepted_event", key="event_id", silent={"accepted_at": "nothing is folded from it"}),
    Input(
        "seapost.inbox_receipt",
        "consumer = 'account_view@accounts@2'",
        key="event_id",
        silent=dict.fromkeys(("destination", "event_type", "schema_version"), "null in a projection's receipts"),
    ),
    Input("seapost.projection_aggregate", _OF_VERSION, key="aggregate_id"),
    Input("seapost.accepted_observation", "projection_name = 'accounts'", key="observation_id"),
    Input("seapost.observation_receipt", _OF_VERSION, key="observation_id"),
    Input("seapost.projection_support", _OF_VERSION, key="event_type"),
    Input("seapost.projection_table", _OF_VERSION, key="table_name"),
    Input("seapost.projection_table_sum", _OF_VERSION, key="slot", silent=_SLOT),
    Input(
        "seapost.projection_written_sum",
        "fact_key in ('account_view@accounts@2', 'accounts', 'accounts@2')",
        key="slot",
        silent=_SLOT,
    ),
    Input(
        "seapost.projection_version",
        _OF_VERSION,
        silent=dict.fromkeys(
            (
                "state",
                "registered_at",
                "claim_token",
                "follower",
                "followed_until",
                "fetched_through",
                "rollback_until",
                "retired_at",
                "stalled_event_id",
                "stalled_reason",
                "stalled_at",
            ),
            "says who feeds and reads the version, not what it holds",
        ),
    ),
    Input(f"public.{kit.table_of(VERSION)}", key="account"),
)


class Column(NamedTuple):
    """A column that can be altered."""

    name: str
    type: str
    nullable: bool


_COLUMNS: Final = """
select a.attname::text, a.atttypid::regtype::text, not a.attnotnull from pg_attribute as a
where a.attrelid = %s::regclass and a.attnum > 0 and not a.attisdropped and a.attgenerated = ''
order by a.attname"""


def columns_of(connection: psycopg.Connection[Any], one: Input) -> list[Column]:
    """The columns of a table that are no function of others, but for the silent ones."""
    found = [Column(*row) for row in connection.execute(_COLUMNS, (one.table,)).fetchall()]
    unknown = set(one.silent) - {column.name for column in found}
    assert not unknown, f"{one.table} has no {unknown}"
    return [column for column in found if column.name not in one.silent]


def identifier(one: Input) -> sql.Identifier:
    """The name of its table, quoted."""
    return sql.Identifier(*one.table.split("."))
