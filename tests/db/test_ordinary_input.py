"""Arguments are accepted in the form in which an application has them."""

from datetime import UTC, datetime, timedelta

import pydantic
import pytest
import sqlalchemy

import seapost
from seapost.errors import ContractError
from seapost.outbox.cron import Cron
from seapost.runtime import load_settings
from seapost.runtime.settings import resolve_settings
from seapost.testing import assert_appended, refute_appended, run_until_idle

URL = "postgresql+psycopg://shop:s%40cret@db.example:5432/shop"
HOUR = timedelta(hours=1)


class MailDue(seapost.Event, type="mail.due@1", producer="shop"):
    """Has a field that is named like an argument of the assertions."""

    to: str


def test_an_inbox_a_delay_and_a_tenant_id(database):
    """The route has the inbox's two names, and a repeat has the same not-before time."""
    shop, inbox, seen = seapost.Application("shop"), seapost.Inbox("mailer", destination="mail"), []
    inbox.effect(MailDue)(lambda _event, received: seen.append(received.tenant))
    shop.route(MailDue, inbox)
    database.route(shop)
    event_id = seapost.new_event_id()
    for _ in range(2):
        with database.connect() as connection:
            seapost.append(connection, MailDue(to="a@b"), not_before=2 * HOUR, tenant="acme", event_id=event_id)
    assert [run_until_idle(database, inbox, advance=HOUR).acknowledged for _ in range(2)] == [0, 1]
    assert seen == [seapost.Tenant("organization", "acme", "default")]

    assert assert_appended(database, MailDue, to="a@b") == assert_appended(database, MailDue, to={"mail"})
    refute_appended(database, MailDue, to="c@d")
    with pytest.raises(AssertionError):
        refute_appended(database, MailDue, to="a@b")


def test_what_is_still_wrong_is_named():
    """Before anything is sent."""
    with pytest.raises(ContractError, match="must be an Inbox, a Projection, a name or a Destination, not list"):
        seapost.Application("shop").route(MailDue, ["mail"])
    with pytest.raises(ContractError, match="not_before must be"):
        seapost.prepare(MailDue(to=""), not_before=timedelta.max)
    with pytest.raises(ContractError, match="/tenant/tenantId"):
        seapost.prepare(MailDue(to=""), tenant="")


def test_a_dsn_of_pydantic_or_sqlalchemy_keeps_its_password():
    """As an argument and among the values."""
    urls = [pydantic.TypeAdapter(kind).validate_python(URL) for kind in (pydantic.PostgresDsn, pydantic.AnyUrl)]
    for dsn in (*urls, pydantic.SecretStr(URL), sqlalchemy.make_url(URL)):
        for settings in (resolve_settings(dsn, None), load_settings({"database": {"dsn": dsn}})):
            assert settings.database.dsn.get_secret_value() == settings.consumer.dsn.get_secret_value() == URL


def test_cron_takes_nicknames_and_a_week_that_ends_on_sunday():
    """The first three ticks after Wednesday, 1 April 2026."""

    def ticks(expression):
        found = [datetime(2026, 4, 1, 12, tzinfo=UTC)]
        for _ in range(3):
            found.append(Cron(expression, "UTC").after(found[-1]))
        return " ".join(f"{one:%y%m%d-%H}" for one in found[1:])

    assert {one: ticks(one) for one in ("@hourly", "@daily", "@weekly", "@monthly", "@yearly")} == {
        "@hourly": "260401-13 260401-14 260401-15",
        "@daily": "260402-00 260403-00 260404-00",
        "@weekly": "260405-00 260412-00 260419-00",
        "@monthly": "260501-00 260601-00 260701-00",
        "@yearly": "270101-00 280101-00 290101-00",
    }
    assert ticks("0 9 * * SAT-SUN") == ticks("0 9 * * 6-0") == "260404-09 260405-09 260411-09"
    assert ticks("0 9 * * sun-sun") == "260405-09 260412-09 260419-09"
