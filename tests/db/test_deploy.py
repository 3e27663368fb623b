"""One command migrates the schema, grants a worker's roles and applies the routes."""

import json

import psycopg
import pytest
from psycopg.conninfo import conninfo_to_dict, make_conninfo

import seapost
from seapost import runtime
from seapost.testing import TestDatabase, run_until_idle
from tests.kit import commands
from tests.kit.consumer import Ordered
from tests.kit.hosting import owned_databases
from tests.kit.shop import SHOP

ROUTED = "select destination from seapost.delivery_set_members where status = 'active' order by 1"


def test_migrate_tells_a_project_of_tasks_about_its_queue(database, tmp_path):
    """It has declared no route, and no delivery set."""
    (tmp_path / "jobs.py").write_text("import seapost\njobs = seapost.Queue()\n")
    done = commands.seapost("migrate", "--app", "jobs", "--dsn", database.dsn, folder=tmp_path)
    assert done.stdout.splitlines()[1:] == ["+ queue queue-default"]


def test_migrate_applies_the_routes_of_each_release(database, tmp_path):
    """As the migrating user, whatever role the processes are configured with. A dry run changes nothing."""
    env = {"SEAPOST_DATABASE_DSN": database.dsn, "SEAPOST_DATABASE_ROLE": "seapost_dispatcher"}
    connection = database.connect(autocommit=True)

    def migrate(code, *flags):
        (tmp_path / "shop.py").write_text(code)
        return commands.seapost("migrate", "--app", "shop", *flags, folder=tmp_path, env=env)

    assert "+ route order.placed@1 to billing" in migrate(SHOP).stdout
    added = SHOP + "application.route(OrderPlaced, 'search')\n"
    [plan] = json.loads(migrate(added, "--dry-run", "--json").stdout)["routes"]
    assert [one["destination"] for one in plan["added"]] == ["search"]
    assert connection.execute(ROUTED).fetchall() == [("billing",)]
    assert migrate(added).code == 0
    assert connection.execute(ROUTED).fetchall() == [("billing",), ("search",)]
    refused = migrate("import seapost\ninbox = seapost.Inbox('billing')\n")
    assert refused.code == 3
    assert "must define a seapost.Application" in refused.stderr


def test_a_granted_login_appends_dispatches_and_consumes(database, database_server):
    """Its name needs quoting, and it gets nothing beyond a worker's roles."""
    shop, inbox = seapost.Application("shop"), seapost.Inbox("billing")
    shop.route(Ordered, "billing")
    inbox.consumer(Ordered)(lambda _transaction, _event: None)
    with owned_databases(database_server) as (other,):
        dsn = make_conninfo(other.dsn, dbname=database.name)
        login = conninfo_to_dict(dsn)["user"]
        with pytest.raises(seapost.SeapostError, match="there is no login 'missing'"):
            runtime.migrate(database.dsn, applications=[shop], grant=[login, "missing"])
        assert database.connect(autocommit=True).execute(ROUTED).fetchall() == []
        for _ in range(2):
            runtime.migrate(database.dsn, applications=[shop], grant=[login])
        with psycopg.connect(dsn) as connection:
            seapost.append(connection, Ordered(do="apply"))
            query = "select pg_has_role('seapost_operator', 'member') or pg_has_role('seapost_owner', 'member')"
            assert connection.execute(query).fetchone() == (False,)
        assert run_until_idle(TestDatabase(database.name, dsn), inbox).acknowledged == 1


@pytest.mark.scenario
def test_single_role_mode_has_nothing_to_grant(database_server):
    """The owner needs no grant, and another login would have to become the owner."""
    with owned_databases(database_server) as (own,), owned_databases(database_server) as (other,):
        runtime.migrate(own.dsn, roles="single", grant=[conninfo_to_dict(own.dsn)["user"]])
        with pytest.raises(seapost.SeapostError, match="single-role mode"):
            runtime.migrate(own.dsn, grant=[conninfo_to_dict(other.dsn)["user"]])
