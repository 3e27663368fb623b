"""Spending limits. The SQL functions that admit calls enforce them."""

from oceanway.api.accounts import read_account
from oceanway.api.store import Session
from oceanway.contracts.errors import NotFound
from oceanway.wire.limits import LimitName, NewLimit, SpendingLimit


def set_limit(session: Session, account: str, new: NewLimit) -> SpendingLimit:
    """Create or change a limit."""
    read_account(session, account)
    name = session.stored(account), new.tag, new.value, new.period
    session.call("limit_set_v1", session.tenant, *name, new.amount, new.time_zone, new.new_tag)
    return _read(session, account, new)


def remove_limit(session: Session, account: str, name: LimitName) -> SpendingLimit:
    """Remove a limit. A mistyped name must not look like a lifted limit."""
    read_account(session, account)
    found = _read(session, account, name)
    session.call("limit_remove_v1", session.stored(account), name.tag, name.value, name.period)
    return found


def list_limits(session: Session, account: str, offset: int, limit: int) -> list[SpendingLimit]:
    """A page of an account's limits, in the order of tag and value."""
    read_account(session, account)
    rows = session.call("limit_list_v1", session.stored(account), None, None, None, offset, limit)
    return [SpendingLimit(**row) for row in rows]


def _read(session: Session, account: str, name: LimitName) -> SpendingLimit:
    for row in session.call("limit_list_v1", session.stored(account), name.tag, name.value, name.period, 0, 1):
        return SpendingLimit(**row)
    tag = name.tag if name.value is None else f"{name.tag}={name.value}"
    raise NotFound(f"limit: {account} has none on {tag} for a {name.period}")
