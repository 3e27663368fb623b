"""Settings as templates and editors on Windows write them."""

import pytest

from oceanway.installation import settings as oceanway
from seapost.cli.main import run
from seapost.errors import InvalidSetting
from seapost.runtime import load_settings
from seapost.runtime.settings import DEV_DIRECTORY


@pytest.fixture(autouse=True)
def _in_empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize("end", ["", "\r"])
def test_seapost_reads_ordinary_spellings(tmp_path, end):
    """An empty variable leaves the file's value. Text keeps its case and its spaces."""
    (tmp_path / "a.toml").write_text('[monitor]\r\nport = 9100\r\n[log]\r\noutput = "Python"', encoding="utf-8-sig")
    given = {"CONFIG": "a.toml", "LOG_LEVEL": "WARNING", "MONITOR_REGION": "EU ", "DATABASE_POOL_SIZE": "3"}
    given |= dict.fromkeys(["MONITOR_PORT", "LOG_OUTPUT", "LOG_ERROR_DETAILS", "DISPATCHER_POLL_SECONDS"], "")
    found = load_settings(environment={f"SEAPOST_{name}": text + end for name, text in given.items()})
    assert (found.log.level, found.log.output, found.database.pool_size) == ("warning", "python", 3)
    assert (found.monitor.port, found.monitor.region) == (9100, "EU ")


def test_oceanway_reads_them_too(tmp_path):
    """Including an empty value for an optional number."""
    (tmp_path / "oceanway.toml").write_text("[work]\nbatch = 7\n", encoding="utf-8-sig")
    given = {"WORK_BATCH": "", "WORK_LEASE_SECONDS": "\r", "RETENTION_KEEP_DAYS": "", "TRUST_LOGIN_PREFIX": "Ow\r"}
    found = oceanway.load_settings(environment={f"OCEANWAY_{name}": text for name, text in given.items()})
    assert (found.work.batch, found.retention.keep_days, found.trust.login_prefix) == (7, None, "Ow")


@pytest.mark.parametrize(("name", "text"), [("LOG_LEVEL", "LOUD"), ("MONITOR_PORT", "x"), ("MONITOR_PROT", "")])
def test_mistakes_are_still_refused(name, text):
    """The error names the variable."""
    with pytest.raises(InvalidSetting, match=f"SEAPOST_{name}"):
        load_settings(environment={f"SEAPOST_{name}": text})


@pytest.mark.parametrize("url", ['"postgresql://u:hunter2@/a"', "jdbc:postgresql:a?password=hunter2", "sqlite:///a"])
def test_an_unreadable_database_url_is_named_but_not_quoted(url, monkeypatch, capsys, caplog):
    """It causes no message while another setting names the database."""
    monkeypatch.setenv("DATABASE_URL", url)
    assert run(["status"]) != 0
    DEV_DIRECTORY.mkdir(parents=True)
    load_settings({"database": {"dsn": "dbname=a"}})
    assert not caplog.text
    assert load_settings().database.embedded == DEV_DIRECTORY.resolve()
    for text in (capsys.readouterr().err, caplog.text):
        assert ("DATABASE_URL is set but cannot be used" in text, "hunter2" in text) == (True, False)


def test_the_flag_takes_a_level_in_capitals(capsys):
    """The command gets as far as its settings."""
    run(["dispatch", "--log-level", "INFO", "--config", "absent.toml"])
    assert "absent.toml cannot be read" in capsys.readouterr().err


@pytest.mark.parametrize("name", ["DATABASE_DSN", "DATABASE_DIRECT_DSN", "CONSUMER_DSN", "CONSUMER_DIRECT_DSN"])
@pytest.mark.parametrize("source", ["DATABASE_URL", "SEAPOST_CONFIG"])
def test_an_empty_connection_string_does_not_replace_the_named_database(tmp_path, name, source):
    """To libpq it means the local server, which `migrate` would then change."""
    url = "postgresql:///shop"
    (tmp_path / "a.toml").write_text(f'[database]\ndsn = "{url}"')
    found = load_settings(environment={source: url if source == "DATABASE_URL" else "a.toml", f"SEAPOST_{name}": ""})
    for section in (found.database, found.consumer):
        assert (section.dsn.get_secret_value(), section.direct_dsn) == (url, None)


@pytest.mark.parametrize("section", ["database", "consumer"])
def test_an_empty_connection_string_alone_leaves_the_choice_to_libpq(section):
    """A deployment may name its database with `PGHOST` and `PGDATABASE`."""
    found = load_settings(environment={f"SEAPOST_{section.upper()}_DSN": ""})
    assert getattr(found, section).dsn.get_secret_value() == found.consumer.dsn.get_secret_value() == ""
