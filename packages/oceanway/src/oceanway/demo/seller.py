"""The part of the demo that a seller would write, with the public client alone."""

from decimal import Decimal
from typing import Final

from oceanway.client import Client
from oceanway.demo.plan import CHARGES, CURRENCY, PRICE_BOOK, Day, PlannedRun
from oceanway.demo.staging import account_id

MISREPORTED_EVERY: Final = 15


def open_books(client: Client, day: Day) -> None:
    """Publish the prices, and create and fund the accounts."""
    name, version = PRICE_BOOK
    books = {name: CHARGES} | {charge.key: (charge,) for charge in CHARGES}
    for book, charges in books.items():
        client.publish_prices(book, {one.unit: one.price for one in charges}, version=version, currency=CURRENCY)
    for number, amount in day.deposits.items():
        account = client.create_account(account_id(number), CURRENCY).id
        if amount:
            client.top_up(account, amount, reference=f"deposit-{account}")


def sell(client: Client, run: PlannedRun, *, misreport: bool) -> None:
    """Meter an ordinary run, and correct its usage if the provider reported twice.

    Args:
        misreport: close the run with half or twice its usage. `rectify` must follow.
    """
    (attempt,), (charge,) = run.attempts, run.charges
    first, *corrections = (report.value for report in attempt.chains[0].early if report.value is not None)
    if misreport:
        first, corrections = str(Decimal(first) * Decimal("0.5" if run.number % 2 else 2)), []
    run_id = client.admit(account_id(run.account), charge.key, reserve=run.reserved, run_id=f"run-{run.name}").id
    if corrections:
        client.report(run_id, {charge.unit: first})
        client.correct(run_id, {charge.unit: corrections[-1]})
    client.close_run(run_id, {charge.unit: first})  # repeating the first report must not undo the correction


def misreported(day: Day) -> list[PlannedRun]:
    """The ordinary runs that are corrected after their bill. Their accounts have funds to spare, so no case opens."""
    spare = dict(day.deposits)
    for run in day.runs:
        spare[run.account] -= run.reserved
    return [run for run in day.runs if run.is_ordinary and spare[run.account] > 0][::MISREPORTED_EVERY]


def rectify(client: Client, run: PlannedRun) -> None:
    """Correct a misreported run to its planned usage."""
    client.correct(f"run-{run.name}", {run.charges[0].unit: run.attempts[0].chains[0].quantity})
