"""Who may do what: the complete matrix of roles, objects and privileges, and nothing for PUBLIC (SEC-01)."""

import re
from typing import LiteralString

import psycopg
import pytest
from psycopg import sql

from tests.kit import builders
from tests.kit.function_settings import INVOKER_FUNCTIONS, UNPINNED_FUNCTIONS
from tests.kit.kernel import Kernel
from tests.kit.privileges import EXECUTE, ROLES, SELECT


@pytest.mark.scenario(cases=6)
@pytest.mark.req("SEC-01", "SEC-02", "SEC-03", "SEC-06", "NEG-48", "GEN-07")
@pytest.mark.parametrize("role", ROLES)
def test_a_role_reads_exactly_its_views_and_runs_exactly_its_functions(shared_kernel: Kernel, role: str) -> None:
    """Over every table, view, column, sequence and function of the schema, the role holds this list and no more."""
    name = f"seapost_{role}"
    rights = shared_kernel.rows(
        "select c.relname, p.privilege from pg_class as c,"
        " unnest(array['select', 'insert', 'update', 'delete', 'truncate', 'references', 'trigger']) as p (privilege)"
        " where c.relnamespace = 'seapost'::regnamespace and c.relkind in ('r', 'p', 'v', 'm', 'f')"
        " and (has_table_privilege(%s, c.oid, p.privilege) or (p.privilege in ('select', 'insert', 'update',"
        " 'references')"
        " and has_any_column_privilege(%s, c.oid, p.privilege)))",
        name,
        name,
    )
    assert set(rights) == {(view, "select") for view in SELECT[role]}
    functions = shared_kernel.rows(
        "select p.proname from pg_proc as p where p.pronamespace = 'seapost'::regnamespace"
        " and has_function_privilege(%s, p.oid, 'execute')",
        name,
    )
    assert {row[0] for row in functions} == EXECUTE[role]
    sequences = shared_kernel.rows(
        "select c.relname from pg_class as c where c.relnamespace = 'seapost'::regnamespace and c.relkind = 'S'"
        " and (has_sequence_privilege(%s, c.oid, 'usage') or has_sequence_privilege(%s, c.oid, 'select, update'))",
        name,
        name,
    )
    assert sequences == []
    schema = shared_kernel.row(
        "select has_schema_privilege(%s, 'seapost', 'usage'), has_schema_privilege(%s, 'seapost', 'create')", name, name
    )
    assert schema == (True, False)


@pytest.mark.req("SEC-01", "SEC-06")
def test_public_holds_nothing(shared_kernel: Kernel) -> None:
    """No object of the schema grants anything to PUBLIC, directly or by its default rights."""
    granted = shared_kernel.rows(
        "select c.relname, a.privilege_type from pg_class as c,"
        " aclexplode(coalesce(c.relacl, acldefault(case c.relkind when 'S' then 's' else 'r' end::\"char\","
        " c.relowner)))"
        " as a"
        " where c.relnamespace = 'seapost'::regnamespace and a.grantee = 0"
        " union all select p.proname, a.privilege_type from pg_proc as p,"
        " aclexplode(coalesce(p.proacl, acldefault('f', p.proowner))) as a"
        " where p.pronamespace = 'seapost'::regnamespace and a.grantee = 0"
        " union all select n.nspname, a.privilege_type from pg_namespace as n,"
        " aclexplode(coalesce(n.nspacl, acldefault('n', n.nspowner))) as a where n.nspname = 'seapost' and"
        " a.grantee = 0"
        " union all select t.attrelid::regclass::text, a.privilege_type from pg_attribute as t join pg_class as c"
        " on c.oid = t.attrelid, aclexplode(t.attacl) as a where c.relnamespace = 'seapost'::regnamespace and"
        " a.grantee = 0"
    )
    assert granted == []


@pytest.mark.req("SEC-01", "SEC-04")
def test_every_object_belongs_to_the_owner_who_cannot_log_in(shared_kernel: Kernel) -> None:
    """Schema, tables, views and functions are owned by seapost_owner; none of our roles can log in or is more than a
    role.
    """
    owners = shared_kernel.rows(
        "select distinct pg_get_userbyid(o.owner) from ("
        " select c.relowner as owner from pg_class as c where c.relnamespace = 'seapost'::regnamespace"
        " union all select p.proowner from pg_proc as p where p.pronamespace = 'seapost'::regnamespace"
        " union all select n.nspowner from pg_namespace as n where n.nspname = 'seapost') as o"
    )
    assert owners == [("seapost_owner",)]
    powers = shared_kernel.rows(
        "select rolname from pg_roles where rolname like 'seapost\\_%%'"
        " and (rolcanlogin or rolsuper or rolcreaterole or rolcreatedb or rolbypassrls or rolreplication)"
    )
    assert powers == []
    memberships = shared_kernel.rows(
        "select m.rolname, r.rolname from pg_auth_members as a join pg_roles as m on m.oid = a.member"
        " join pg_roles as r on r.oid = a.roleid where m.rolname like 'seapost\\_%%' and r.rolname like 'seapost\\_%%'"
    )
    assert memberships == []


@pytest.mark.req("SEC-01")
def test_functions_with_the_owners_rights_pin_their_search_path(shared_kernel: Kernel) -> None:
    """A definer function resolves names in pg_catalog only; the rest runs with its caller's rights, by this list."""
    functions = shared_kernel.rows(
        "select p.proname, p.prosecdef, coalesce('search_path=pg_catalog, pg_temp' = any(p.proconfig), false)"
        " from pg_proc as p where p.pronamespace = 'seapost'::regnamespace"
    )
    assert {name for name, definer, _ in functions if not definer} == INVOKER_FUNCTIONS
    assert {name for name, _, pinned in functions if not pinned} == UNPINNED_FUNCTIONS
    assert not UNPINNED_FUNCTIONS - INVOKER_FUNCTIONS


@pytest.mark.scenario(cases=6)
@pytest.mark.req("NEG-48", "SEC-01", "SEC-04", "SEC-02")
@pytest.mark.parametrize(
    "statement",
    [
        "select seapost.outbox_append_v1('{}')",
        "select seapost.delivery_set_register_v1('{}', 'r', 'a')",
        "select seapost.delivery_set_activate_v1('1', '', 'a')",
        "select seapost.inbox_receive_v1('c', '{}', '{}', '{}', '{}')",
        "select seapost.guards_set_v1('lean')",
        "select seapost.delivery_publish('{}')",
        "insert into seapost.event (event_id) values (gen_random_uuid())",
        "insert into seapost.delivery_set_version default values",
        "insert into seapost.inbox_receipt default values",
        "insert into seapost.publication values (gen_random_uuid(), now())",
        "update seapost.publication set published_at = now()",
        "delete from seapost.delivery_lease",
        "delete from seapost.delivery_ready",
        "update seapost.delivery_lease set expires_at = '-infinity'",
        "insert into seapost.delivery_ready default values",
        "insert into seapost.delivery_attempt_finish values (gen_random_uuid(), 1, now(), 4, 'lease_expired', null)",
        "select * from seapost.delivery_lease",
        "select * from seapost.outbox_events",
        "select nextval('seapost.attempt_id')",
        "create table seapost.mine (a int)",
        "alter table seapost.delivery_lease disable trigger all",
        "set session_replication_role = replica",
    ],
)
def test_the_dispatcher_cannot_go_around_its_functions(shared_kernel: Kernel, statement: LiteralString) -> None:
    """Events, definitions, receipts and publications are out of its reach, and leases move by its functions only."""
    connection = shared_kernel.connection
    with connection.transaction(force_rollback=True):
        connection.execute("set local role seapost_dispatcher")
        with pytest.raises(psycopg.errors.InsufficientPrivilege), connection.transaction():
            connection.execute(statement)


@pytest.mark.req("SEC-01", "SEC-04", "CLM-07")
def test_each_role_does_its_whole_work_with_its_own_rights(kernel: Kernel) -> None:
    """Append, claim, renew, settle, recover, receive, read and operate all run as the role that is meant to."""

    def become(role: str) -> None:
        kernel.connection.execute(sql.SQL("set role {}").format(sql.Identifier(f"seapost_{role}")))

    become("operator")
    kernel.route("2")
    become("producer")
    kernel.append_new(count=4)
    become("dispatcher")
    claims = kernel.claim()
    assert len(kernel.renew(*claims)) == 4
    assert kernel.acknowledge(claims[0]) == kernel.retry(claims[1]) == kernel.quarantine(claims[2]) == []
    assert kernel.recover() == {}
    assert kernel.value("select seapost.dispatcher_sleep_v1('billing')")
    assert kernel.value("select seapost.dispatcher_wake_v1('billing')")
    assert kernel.value("select leased from seapost.destination_status where destination = 'billing'") == 1
    become("consumer")
    event_id = claims[0].fence.event_id
    kernel.rows("select * from seapost.inbox_receive_v1('c', %s, %s, '{r}', %s)", [event_id], [bytes(32)], [b"{}"])
    read = kernel.row(
        "select * from seapost.inbox_read_v1('c', %s, %s, 'r', %s)", event_id, bytes(32), builders.digest(b"{}")
    )
    assert read[0] == "found"
    become("operator")
    kernel.run("select seapost.quarantine_acknowledge_v1(%s, 'billing', null, 'ann')", claims[2].fence.event_id)
    for role in ("operator", "auditor"):
        become(role)
        assert kernel.defects() == []
        assert kernel.count("outbox_events") == 4
        assert kernel.count("inbox_receipts") == 1
    kernel.connection.execute("reset role")


def test_no_function_of_an_applications_transaction_invites_jit(shared_kernel: Kernel) -> None:
    """Up to PostgreSQL 17, a disabled kind of plan adds a cost that makes the server compile each call."""
    own_sessions = "^(archive|bootstrap|completeness|retention|redelivery|destination|delivery)_"
    found = shared_kernel.rows(
        "select p.proname::text, 'jit=off' = any(p.proconfig) from pg_proc as p"
        " where p.pronamespace = 'seapost'::regnamespace and p.proconfig::text ~ 'enable_[a-z]+=off'"
    )
    assert ("inbox_record_v1", True) in found
    assert [name for name, is_off in found if not is_off and not re.match(own_sessions, name)] == []
