"""The query behind billing's gauge."""

from datetime import timedelta
from typing import Any

from psycopg import Connection


def count_overdue(billing: Connection[Any], age: timedelta, limit: int) -> int:
    """The number of open reservations of at least this age, capped at `limit`."""
    [(number,)] = billing.execute("select count(*) from billing.admission_overdue_v1(%s, null, null, %s)", (age, limit))
    return number
