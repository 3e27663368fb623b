"""Accounts and rounded bills that release 0.1.0 stored, after the upgrade."""

from decimal import Decimal

import pytest

from oceanway.api import accounts
from oceanway.api.statements import read_statement
from oceanway.api.store import Session
from oceanway.contracts.errors import NotFound
from oceanway.contracts.facts.execution import AttemptExecutionManifest
from oceanway.contracts.facts.gateway import AttemptRouteBinding
from oceanway.installation.layout import Database
from oceanway.wire import NewAccount
from packages.oceanway.tests.kit.lives import Attempt, Life
from packages.oceanway.tests.upgrade.rounded_bills import BUNDLE, TOKENS, report
from tests.compat.installation import restored

pytestmark = [pytest.mark.req("REF-37"), pytest.mark.timeout(300)]
LEDGER = "select billing_reservation_id, kind, amount from billing.ledger_entry order by 1, 2, 3"


@pytest.fixture(scope="module")
def upgraded():
    """Give the upgraded installation, its pipeline, and the ledger from before the upgrade."""
    with restored(BUNDLE) as site:
        ledger = site.rows("oceanway_billing", LEDGER)
        site.run("oceanway init")
        with site.pipeline() as pipeline:
            yield site, pipeline, ledger


def stored_run(site, pipeline, name):
    """The run and its attempt."""
    manifest, binding = site.client[name]
    return Life(pipeline, name), Attempt(AttemptExecutionManifest.decode(manifest), AttemptRouteBinding.decode(binding))


@pytest.mark.slow
def test_a_rounded_bill_is_not_billed_again(upgraded):
    """Repeated reports and late provider costs post nothing. A correction posts the difference."""
    site, pipeline, ledger = upgraded

    def charged():
        pipeline.settle()
        with pipeline.connect(Database.BILLING) as connection:
            session = Session(connection, "default")
            return [read_statement(session, f"account-{name}", None, None).charged for name in TOKENS]

    for name, tokens in TOKENS.items():
        life, attempt = stored_run(site, pipeline, name)
        report(life, attempt, tokens)
        life.cost(attempt, "0.31")
    assert charged() == [0, Decimal("2.01"), 2]  # unrounded: 0.004, 2.006 and 2.004
    assert site.rows("oceanway_billing", LEDGER) == ledger

    report(*stored_run(site, pipeline, "up"), "100.7")
    assert charged() == [0, Decimal("2.014"), 2]


@pytest.mark.slow
def test_an_existing_account_belongs_to_the_default_tenant(upgraded):
    """A tenant named like the start of the account's ID sees neither the account nor its cases."""
    site, pipeline, _ = upgraded
    report(*stored_run(site, pipeline, "auth0|42"), "10000")
    pipeline.settle()
    with pipeline.connect(Database.BILLING) as connection:
        default, other = Session(connection, "default"), Session(connection, "account-auth0")
        assert accounts.read_account(default, "account-auth0|42").debt == 198
        assert [case.account for case in accounts.list_cases(default, 0, 10)] == ["account-auth0|42"]
        assert accounts.list_cases(other, 0, 10) == []
        with pytest.raises(NotFound):
            read_statement(other, "42", None, None)
        assert accounts.create_account(other, NewAccount(id="42", currency="EUR")).deposited == 0
