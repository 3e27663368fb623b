"""The error pages of database errors."""

import psycopg
import pytest

from seapost.console.problems import problem_of


@pytest.mark.req("SEC-18")
def test_an_action_on_a_standby_is_not_an_outage():
    """The server is running and accepts the login, so the page must not suggest checking that."""
    assert problem_of(psycopg.errors.ReadOnlySqlTransaction()).title == "The database is read-only"
