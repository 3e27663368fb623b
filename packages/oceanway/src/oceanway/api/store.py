"""Calls the SQL functions of the `api` schema, and keeps tenants apart."""

from typing import Any, Final, LiteralString

from psycopg import Connection, OperationalError
from psycopg.errors import ReadOnlySqlTransaction
from psycopg.rows import dict_row

from oceanway.contracts.errors import translating

DEFAULT_TENANT: Final = "default"
OUTAGES: Final = (OperationalError, ReadOnlySqlTransaction)
"""Errors that say nothing about a request or run. They include deadlocks and timeouts."""

Row = dict[str, Any]


def call(connection: Connection[Any], function: LiteralString, *arguments: object) -> list[Row]:
    """The rows of a function. A scalar result is in the column `value`."""
    placeholders = ("%s," * len(arguments))[:-1]
    with translating(), connection.cursor(row_factory=dict_row) as cursor:
        return cursor.execute(f"select * from api.{function}({placeholders}) as value", arguments).fetchall()  # noqa: S608 - literals


class Names:
    """A tenant's names.

    Names are stored as `ow.api/tenant|name`. Callers cannot send a name with both `/` and `|`, so they cannot name
    another tenant's objects. The default tenant has no prefix, and therefore owns what was created without the API,
    including IDs such as `auth0|42`. The longest prefix and name must fit an identifier's 200 characters.
    """

    def __init__(self, tenant: str) -> None:
        self.tenant = tenant

    def stored(self, name: str) -> str:
        """The name in the databases."""
        return name if self.tenant == DEFAULT_TENANT else f"ow.api/{self.tenant}|{name}"

    def shown(self, row: Row, *columns: str) -> Row:
        """The row without the tenant's prefix in these columns."""
        return row | {column: row[column].removeprefix(self.stored("")) for column in columns}


class Session(Names):
    """A transaction on behalf of a tenant, or of the one account that its key may read."""

    def __init__(self, connection: Connection[Any], tenant: str, only_account: str | None = None) -> None:
        super().__init__(tenant)
        self.connection = connection
        self.only_account = only_account

    def call(self, function: LiteralString, *arguments: object) -> list[Row]:
        """The rows of a function."""
        return call(self.connection, function, *arguments)
