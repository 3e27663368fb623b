"""The auditor's check of the runs that went through the API: calls, their spending windows and their own runs.

Every expected amount comes from the plan. Nothing is read from the API's views or functions.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from decimal import Decimal
from typing import Any, Final

from psycopg import Connection

from oceanway.demo.plan import PlannedRun
from oceanway.demo.staging import account_id

_CALLS: Final = """
select c.call_id, c.account, c.reserved, c.outcome, w.run_id
from api.call as c left join api.spending_window as w using (window_id)"""
_WINDOWS: Final = "select run_id, account from api.spending_window"
_RUNS: Final = """
select r.run_id, r.billing_account_id, coalesce(sum(e.amount) filter (where e.kind in ('settle', 'exposure')), 0)
from billing.reservation as r join api.run using (run_id) join billing.ledger_entry as e using (billing_reservation_id)
group by r.billing_reservation_id"""


def api_runs(billing: Connection[Any]) -> dict[str, tuple[str, Decimal]]:
    """The account and the ledger's charge of every window, and of every call's own run."""
    return {run_id: (account, amount) for run_id, account, amount in billing.execute(_RUNS)}


def defects(
    billing: Connection[Any], planned: Sequence[PlannedRun], posted: Mapping[str, tuple[str, Decimal]]
) -> Iterator[tuple[str, str]]:
    """The kind and text of each defect. A window and its calls' own runs must cost what the calls were planned to."""
    calls = {row[0]: row[1:] for row in billing.execute(_CALLS)}
    unexplained = dict(posted)
    expected: defaultdict[tuple[str, str], Decimal] = defaultdict(Decimal)
    for run in planned:
        call_id, account = f"run-{run.name}", account_id(run.account)
        *found, window = calls.pop(call_id, (None,))
        if found != [account, run.reserved, "succeeded"] or window is None:
            yield "lost", f"call {call_id} is {found or 'missing'}"
            continue
        payer, own = unexplained.pop(call_id, (account, Decimal(0)))
        if payer != account:
            yield "unbalanced", f"{call_id} was charged to {payer}"
        expected[window, account] += run.attempts[0].target(run.charges[0]) - own
    for (window, account), amount in expected.items():
        if (charged := unexplained.pop(window, None)) != (account, amount):
            yield "unbalanced", f"{window}: the ledger has {charged}, but the calls of {account} cost {amount}"
    for window, account in billing.execute(_WINDOWS):
        if unexplained.get(window) == (account, 0):  # corrections have moved all of its calls to later windows
            del unexplained[window]
    for run_id in (*calls, *unexplained):
        yield "doubled", f"unexpected call or window {run_id}"
