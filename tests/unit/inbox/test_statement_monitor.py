"""Which statements let events share a transaction or a connection."""

import pytest

from seapost.database.statement_monitor import ChangeScope, classify


@pytest.mark.parametrize(
    ("statement", "scope", "parameters"),
    [
        ("UPDATE t SET a = 1;", ChangeScope.DATA, ""),
        ("/* app */ -- it's a note\n(select 1) union (select 2)", ChangeScope.DATA, ""),
        ("insert into t values ('; commit', $x$; commit$x$, E'\\'; commit')", ChangeScope.DATA, ""),
        ("insert into temp (a) values (1)", ChangeScope.DATA, ""),
        ("select '--'; commit", ChangeScope.SESSION, ""),
        ("rollback to savepoint a", ChangeScope.TRANSACTION, ""),
        ("set constraints all immediate", ChangeScope.TRANSACTION, ""),
        ('SET LOCAL "app.user" TO 5', ChangeScope.TRANSACTION, "app.user"),
        ("reset work_mem", ChangeScope.TRANSACTION, "work_mem"),
        ("select set_config('app.a', %s, false)", ChangeScope.TRANSACTION, "app.a"),
        ("select set_config(%(name)s, %(value)s, true)", ChangeScope.TRANSACTION, ""),
        ("select set_config(%s, %s, false)", ChangeScope.SESSION, ""),
        ("do $$ begin set app.b = 1; end $$", ChangeScope.TRANSACTION, "app.b"),
        ("create temporary table a () on commit drop", ChangeScope.TRANSACTION, ""),
        ("select 1 into temp a", ChangeScope.SESSION, ""),
        ("select pg_advisory_xact_lock(1)", ChangeScope.DATA, ""),
        ("select pg_try_advisory_xact_lock(1)", ChangeScope.TRANSACTION, ""),
        ("select pg_try_advisory_lock(1)", ChangeScope.SESSION, ""),
        ("listen news", ChangeScope.SESSION, ""),
        ("insert into dataset_config (n) values (%s)", ChangeScope.DATA, ""),
        ("select reset_config('app.a', 1), set_config_id, set_config from asset_configs", ChangeScope.DATA, ""),
        ("insert into advisory_lock_log (advisory_lock) values (1)", ChangeScope.DATA, ""),
        ("update pg_notify_queue set retry_advisory_xact_lock = 1", ChangeScope.DATA, ""),
        ('select pg_catalog."pg_notify" (%s, %s)', ChangeScope.TRANSACTION, ""),
        ("select pg_try_advisory_xact_lock_shared(1)", ChangeScope.TRANSACTION, ""),
        ("select pg_catalog.pg_advisory_lock_shared(1)", ChangeScope.SESSION, ""),
    ],
)
def test_classify(statement, scope, parameters):
    """Comments and literals do not count."""
    assert classify(statement) == (scope, frozenset(parameters.split()))
