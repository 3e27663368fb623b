"""The manual's steps to remove Seapost work for the login that installed it."""

import re

import psycopg
import pytest
from psycopg.conninfo import make_conninfo

from seapost.database.installer import migrate
from tests.kit.deployments import SECONDS_MAX, new_site
from tests.kit.tree import ROOT


@pytest.mark.slow
def test_a_login_with_only_createrole_removes_the_schema_and_the_roles():
    """On a server of its own, because all databases share the roles. The application's table stays."""
    section = (
        (ROOT / "docs/operations/backup.md").read_text().partition("\n## Remove Seapost\n")[2].partition("\n## ")[0]
    )
    with new_site() as site:
        with psycopg.connect(site.server.dsn(), autocommit=True) as admin:
            admin.execute("create role shop login createrole")
            admin.execute("create database shop owner shop")
        dsn = make_conninfo(site.server.dsn("shop"), user="shop")
        migrate(dsn)
        with psycopg.connect(dsn) as connection:
            connection.execute("create table orders as select 1 as id")
        roles = "select count(*) from pg_roles where rolname ~ '^seapost_'"
        assert site.rows("shop", roles) == [(8,)]
        for script in re.findall(r"```sh\n(.+?)```", section, re.DOTALL):
            assert site.start(script, {"DSN": dsn}).process.wait(SECONDS_MAX) == 0
        assert "ERROR" not in site.output
        assert site.rows("shop", "select id, to_regnamespace('seapost') from orders") == [(1, None)]
        assert site.rows("shop", roles) == [(0,)]
