"""Which statements let events share a transaction or a connection."""

import pytest

from seapost.database.statement_monitor import Scope, classify


@pytest.mark.parametrize(
    ("statement", "scope", "parameters"),
    [
        ("UPDATE t SET a = 1;", Scope.DATA, ""),
        ("/* app */ -- it's a note\n(select 1) union (select 2)", Scope.DATA, ""),
        ("insert into t values ('; commit', $x$; commit$x$, E'\\'; commit')", Scope.DATA, ""),
        ("insert into temp (a) values (1)", Scope.DATA, ""),
        ("select '--'; commit", Scope.SESSION, ""),
        ("rollback to savepoint a", Scope.TRANSACTION, ""),
        ("set constraints all immediate", Scope.TRANSACTION, ""),
        ('SET LOCAL "app.user" TO 5', Scope.TRANSACTION, "app.user"),
        ("reset work_mem", Scope.TRANSACTION, "work_mem"),
        ("select set_config('app.a', %s, false)", Scope.TRANSACTION, "app.a"),
        ("select set_config(%(name)s, %(value)s, true)", Scope.TRANSACTION, ""),
        ("select set_config(%s, %s, false)", Scope.SESSION, ""),
        ("do $$ begin set app.b = 1; end $$", Scope.TRANSACTION, "app.b"),
        ("create temporary table a () on commit drop", Scope.TRANSACTION, ""),
        ("select 1 into temp a", Scope.SESSION, ""),
        ("select pg_advisory_xact_lock(1)", Scope.DATA, ""),
        ("select pg_try_advisory_xact_lock(1)", Scope.TRANSACTION, ""),
        ("select pg_try_advisory_lock(1)", Scope.SESSION, ""),
        ("listen news", Scope.SESSION, ""),
        ("insert into dataset_config (n) values (%s)", Scope.DATA, ""),
        ("select reset_config('app.a', 1), set_config_id, set_config from asset_configs", Scope.DATA, ""),
        ("insert into advisory_lock_log (advisory_lock) values (1)", Scope.DATA, ""),
        ("update pg_notify_queue set retry_advisory_xact_lock = 1", Scope.DATA, ""),
        ('select pg_catalog."pg_notify" (%s, %s)', Scope.TRANSACTION, ""),
        ("select pg_try_advisory_xact_lock_shared(1)", Scope.TRANSACTION, ""),
        ("select pg_catalog.pg_advisory_lock_shared(1)", Scope.SESSION, ""),
    ],
)
def test_classify(statement, scope, parameters):
    """Comments and literals do not count."""
    assert classify(statement) == (scope, frozenset(parameters.split()))
