"""Settings as people type them: misplaced, empty, or of another type."""

import re

import pytest

from seapost.errors import InvalidSetting
from seapost.runtime import load_settings


@pytest.mark.parametrize(
    ("values", "meant"),
    [
        ({"DELETE_AFTER_DAYS": 3}, "maintenance.delete_after_days"),
        ({"delete_after_day": 3}, "maintenance.delete_after_days"),
        ({"maintenance": {"DELETE_AFTER_DAYS": 3}}, "maintenance.delete_after_days"),
        ({"database": {"delete_after_days": 3}}, "maintenance.delete_after_days"),
        ({"MAINTENANCE": {}}, "maintenance"),
        ({"consumer": {"POOL_SIZE": 3}}, "consumer.pool_size"),
        ({"dispatcher": {"max_attempts": 3}}, "destinations.NAME.max_attempts"),
        ({"destinations": {"max_attempts": 3}}, "destinations.NAME.max_attempts"),
        ({"destinations": {"mail": {"MAX_ATTEMPTS": 3}}}, "destinations.mail.max_attempts"),
        ({"database": "host=db"}, "database.dsn"),
        ({"xyzzy": 3}, None),
    ],
)
def test_a_hint_names_the_place_of_the_setting(values, meant):
    """Whatever its case, and whichever section it was put in."""
    with pytest.raises(InvalidSetting) as caught:
        load_settings(values, environment={})
    assert re.findall(r"did you mean (.*)\?", str(caught.value)) == [meant] * bool(meant)


@pytest.mark.parametrize(
    ("empty", "variables", "direct", "consumer"),
    [
        ("", {"DATABASE_URL": "host=a"}, "", ""),
        (None, {"DATABASE_URL": "host=a"}, None, "host=a"),
        (None, {"SEAPOST_DATABASE_DIRECT_DSN": "host=b", "SEAPOST_CONSUMER_DSN": "host=c"}, "host=b", "host=c"),
        ("", {"DATABASE_URL": "host=a", "PGHOST": "b"}, "", ""),
        (None, {"DATABASE_URL": "host=a", "PGHOST": "b"}, None, "host=a"),
        ("", {}, "", ""),
    ],
)
def test_none_is_unset_and_an_empty_connection_string_is_a_warning(caplog, empty, variables, direct, consumer):
    """After None, the next source applies. The empty string keeps its meaning for libpq."""
    found = load_settings({"database": {"direct_dsn": empty}, "consumer": {"dsn": empty}}, environment=variables)
    secrets = (found.database.direct_dsn, found.consumer.dsn)
    assert [None if one is None else one.get_secret_value() for one in secrets] == [direct, consumer]
    assert sum("is empty" in one for one in caplog.messages) == 2 * (empty == "")


def test_true_for_a_number_is_a_warning(caplog):
    """The program starts with 1."""
    values = {"maintenance": {"delete_after_days": True}, "log": {"error_details": True}, "monitor": {"port": 1}}
    found = load_settings(values | {"destinations": {"mail": {"lease_seconds": 90}}}, environment={})
    assert found.maintenance.delete_after_days == 1
    assert caplog.messages == ["maintenance.delete_after_days: must be a number; True is read as 1 (values)"]


def test_databases_that_messages_hide_are_still_told_apart():
    """The configured `direct_dsn` must not lead back from the database of `--dsn`."""
    values = {"database": {"dsn": "dbname=ada@shop", "direct_dsn": "host=direct dbname=ada@shop"}}
    found = load_settings(values, flags={("database", "dsn"): "dbname=bob@shop"}, environment={})
    assert found.database.direct_dsn is None
