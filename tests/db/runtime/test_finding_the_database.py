"""The ways to name a database, and their precedence."""

import pytest
from psycopg.conninfo import conninfo_to_dict, make_conninfo
from sqlalchemy import create_engine, text
from sqlalchemy.ext.asyncio import create_async_engine

from seapost import runtime
from seapost.cli.main import run
from seapost.database.pool import check_dsn, redact_dsn


@pytest.mark.parametrize(
    ("url", "extra"),
    [
        ("postgres://app:p%40+s@db/shop\n", {}),
        ("postgis://app:p%40+s@db/shop", {}),
        ("postgresql+psycopg2://app:p%40+s@db/shop?options=-c+jit%3Doff", {"options": "-c jit=off"}),
        ("postgresql+asyncpg://app:p%40+s@db/shop?ssl=true&prepared_statement_cache_size=0", {"sslmode": "require"}),
        ("postgresql+asyncpg://app:p%40+s@db/shop?ssl=verify-full", {"sslmode": "verify-full"}),
    ],
)
def test_framework_urls_are_accepted(url, extra):
    """They keep their meaning, and their password stays out of messages."""
    public = {"user": "app", "host": "db", "dbname": "shop", **extra}
    assert conninfo_to_dict(check_dsn(url)) == {**public, "password": "p@+s"}
    assert conninfo_to_dict(redact_dsn(url)) == public


@pytest.mark.parametrize(
    ("environment", "outbox", "consumer"),
    [
        ({"DATABASE_URL": "postgres:///a"}, "postgres:///a", "postgres:///a"),
        ({"DATABASE_URL": "postgres:///a", "SEAPOST_DATABASE_DSN": "dbname=b"}, "dbname=b", "dbname=b"),
        ({"DATABASE_URL": "postgres:///a", "SEAPOST_CONSUMER_DSN": "dbname=c"}, "postgres:///a", "dbname=c"),
        ({"DATABASE_URL": "postgres:///a", "SEAPOST_DATABASE_EMBEDDED": "data"}, None, None),
        ({"DATABASE_URL": "sqlite:///a"}, None, None),
    ],
)
def test_database_url_is_the_last_fallback(environment, outbox, consumer):
    """Consumers share the outbox's address, but not its role."""
    settings = runtime.load_settings({"database": {"role": "seapost_dispatcher"}}, environment=environment)
    assert [one.dsn and one.dsn.get_secret_value() for one in (settings.database, settings.consumer)] == [
        outbox,
        consumer,
    ]
    assert settings.consumer.role is None


@pytest.mark.parametrize(("flag", "kept"), [("dbname=other", False), ("password=x dbname=shop", True)])
def test_the_dsn_flag_is_not_bypassed_by_direct_dsn(flag, kept):
    """A configured direct connection belongs to the configured database."""
    values = {"database": {"dsn": "dbname=shop", "direct_dsn": "dbname=shop port=1"}}
    assert bool(runtime.load_settings(values, flags={("database", "dsn"): flag}).database.direct_dsn) is kept


async def test_database_url_suits_sqlalchemy(database, monkeypatch):
    """Both drivers reach the configured database."""
    monkeypatch.setenv("DATABASE_URL", database.dsn)
    query = text("select current_database()")
    engine = create_engine(runtime.database_url("postgresql+psycopg"))
    with engine.connect() as connection:
        assert connection.scalar(query) == database.name
    engine.dispose()
    engine = create_async_engine(runtime.database_url("postgresql+asyncpg"))
    async with engine.connect() as connection:
        assert await connection.scalar(query) == database.name
    await engine.dispose()


@pytest.mark.parametrize("flag", ["--dsn", "--consumer-dsn"])
def test_a_failed_init_leaves_nothing(empty_database, tmp_path, monkeypatch, flag):
    """No file and no schema, so the corrected command starts afresh."""
    monkeypatch.chdir(tmp_path)
    (tmp_path / "mine").touch()
    absent = make_conninfo(empty_database.dsn, dbname="absent")
    assert run(["init", "--config", "etc/seapost.toml", "--dsn", empty_database.dsn, flag, absent]) != 0
    assert [path.name for path in tmp_path.iterdir()] == ["mine"]
    assert empty_database.connect().execute("select to_regnamespace('seapost')").fetchone() == (None,)
