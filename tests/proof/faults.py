"""One random fault: a row dropped, doubled with another key, or altered in one column."""

import random
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final, LiteralString

import psycopg
from psycopg import sql

from tests.proof.inputs import INPUTS, Column, Input, columns_of, identifier

DROPPED: Final = "dropped"
DOUBLED: Final = "doubled"
BORROWED_SHARE: Final = 0.3
"""Of the altered values, those that are taken from another row: likelier to look right."""
NULL_SHARE: Final = 0.2

_OTHER: Final[dict[str, LiteralString]] = {
    "uuid": "gen_random_uuid()",
    "text": "case {n} % 3 when 0 then {c} || 'x' when 1 then 'x' || {c} else reverse({c}) || '1' end",
    "bytea": "set_byte({c}, {n} % octet_length({c}), get_byte({c}, {n} % octet_length({c})) # (1 + {n} % 255))",
    "timestamp with time zone": "{c} + {n} * interval '1 microsecond'",
    "bigint": "{c} + 1 + {n} % 9",
    "integer": "{c} + 1 + {n} % 9",
    "smallint": "{c} + (1 + {n} % 9)::smallint",
    "numeric": "{c} + 1 + {n} % 9",
    "boolean": "not {c}",
}
"""Another value than the one that stands in column {c}, chosen by the number {n}."""


@dataclass(frozen=True, slots=True)
class Fault:
    """What is done to which row.

    Attributes:
        kind: `dropped`, `doubled`, or the column that is altered.
    """

    one: Input
    kind: str
    statement: sql.Composed

    def __str__(self) -> str:
        """Table and kind, as they are counted."""
        return f"{self.one.table} {self.kind}"


class Planter:
    """Makes faults for the rows that a database holds now."""

    def __init__(self, connection: psycopg.Connection[Any], choice: random.Random) -> None:
        self._choice = choice
        self._columns = {one.table: columns_of(connection, one) for one in INPUTS}
        self._rows = {one.table: [row for (row,) in connection.execute(_rows_of(one)).fetchall()] for one in INPUTS}
        empty = [table for table, rows in self._rows.items() if not rows]
        assert not empty, f"nothing can be altered in {empty}"

    def fault(self) -> Fault:
        """A fault of a random table; each kind is as likely as each column."""
        one = self._choice.choice(INPUTS)
        columns = self._columns[one.table]
        kinds: list[Column | str] = [DROPPED, *columns]
        if one.key is not None:
            kinds.append(DOUBLED)
        kind = self._choice.choice(kinds)
        at = sql.SQL(" where tableoid::regclass::text || ctid::text = {}").format(
            sql.Literal(self._choice.choice(self._rows[one.table]))
        )
        if isinstance(kind, Column):
            return Fault(one, kind.name, self._altered(one, kind) + at)
        if kind == DROPPED:
            return Fault(one, kind, sql.SQL("delete from {}").format(identifier(one)) + at)
        return Fault(one, kind, self._doubled(one, self._columns_with_key(one, columns)) + at)

    def _altered(self, one: Input, column: Column) -> sql.Composed:
        value: sql.Composable = self._other(column)
        if column.nullable and self._choice.random() < NULL_SHARE:
            value = sql.SQL("null")
        elif self._choice.random() < BORROWED_SHARE:
            borrowed = sql.SQL(
                "coalesce((select o.{c} from {t} as o where o.{c} <> t.{c} order by o.ctid limit 1), {v})"
            )
            value = borrowed.format(c=sql.Identifier(column.name), t=identifier(one), v=value)
        return sql.SQL("update {} as t set {} = {}").format(identifier(one), sql.Identifier(column.name), value)

    def _doubled(self, one: Input, columns: Sequence[Column]) -> sql.Composed:
        names = sql.SQL(", ").join(sql.Identifier(column.name) for column in columns)
        values = sql.SQL(", ").join(
            self._other(column) if column.name == one.key else sql.SQL("t.") + sql.Identifier(column.name)
            for column in columns
        )
        return sql.SQL("insert into {} ({}) select {} from {} as t").format(
            identifier(one), names, values, identifier(one)
        )

    def _columns_with_key(self, one: Input, columns: Sequence[Column]) -> list[Column]:
        """All columns that a copy must have: the silent ones as well."""
        silent = [Column(name, "smallint" if name == "slot" else "", nullable=False) for name in one.silent]
        return [*columns, *silent]

    def _other(self, column: Column) -> sql.Composed:
        number = sql.Literal(self._choice.randrange(1, 1_000_000))
        return sql.SQL(_OTHER[column.type]).format(c=sql.SQL("t.") + sql.Identifier(column.name), n=number)


def _rows_of(one: Input) -> sql.Composed:
    statement = sql.SQL("select tableoid::regclass::text || ctid::text from {} where {} order by 1")
    return statement.format(identifier(one), sql.SQL(one.rows))
