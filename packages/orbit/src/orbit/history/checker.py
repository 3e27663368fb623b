"""Checks all invariants of a history in linear time, apart from sorting.

The stream defines a total order of results, so no search for an order is needed. Nothing is concluded from an
unfinished operation, which may or may not have taken effect. An invariant for which the history has no data is not
checked, and its count in `Verdict.checked` is 0.
"""

from orbit.history.journal_checks import check_journal
from orbit.history.lease_checks import check_leases
from orbit.history.reading import History
from orbit.history.record_checks import check_records
from orbit.history.subscription_checks import check_subscriptions
from orbit.history.task_checks import check_tasks
from orbit.history.verdict import Verdict


def check_history(history: History) -> Verdict:
    """Check the history against all invariants."""
    verdict = Verdict(lines=history.lines, open_operations=history.open_operations, aged=len(history.aged))
    check_journal(history, verdict)
    check_subscriptions(history, verdict)
    check_leases(history, verdict)
    check_records(history, verdict)
    check_tasks(history, verdict)
    return verdict
