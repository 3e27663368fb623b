"""The clients' methods for spending limits."""

from typing import Final
from uuid import uuid4

from pydantic import TypeAdapter

from oceanway.client.base import AsyncClientBase, ClientBase, async_operation, operation, pages
from oceanway.client.operations import Amount, Operation, Steps, json_body, path_segment
from oceanway.wire.limits import LimitPeriod, SpendingLimit

_LIMITS: Final = TypeAdapter(list[SpendingLimit])


def set_limit(
    account: str,
    amount: Amount,
    *,
    tag: str,
    value: str | None = None,
    period: LimitPeriod = "month",
    time_zone: str | None = None,
    new_tag: bool = False,
) -> Operation[SpendingLimit]:
    """Limit what the calls with a tag's value may cost in each period; without `value`, each value apart."""
    terms = {"amount": amount, "time_zone": time_zone, "new_tag": new_tag}
    return _change(account, "limits", tag=tag, value=value, period=period, **terms)


def remove_limit(
    account: str, *, tag: str, value: str | None = None, period: LimitPeriod = "month"
) -> Operation[SpendingLimit]:
    """Remove a limit and return it, or raise `NotFound`."""
    return _change(account, "limits/remove", tag=tag, value=value, period=period)


def limits(account: str) -> Steps[list[SpendingLimit]]:
    """List an account's limits with their use in the present period."""
    return pages(f"accounts/{path_segment(account)}/limits", _LIMITS)


def _change(account: str, path: str, **fields: object) -> Operation[SpendingLimit]:
    """POST /accounts/{account}/limits or limits/remove. The key keeps a delayed attempt from undoing a later change."""
    return Operation(
        f"accounts/{path_segment(account)}/{path}",
        SpendingLimit.model_validate_json,
        json_body(**fields),
        headers={"idempotency-key": str(uuid4())},
    )


class LimitMethods(ClientBase):
    """The methods of `Client` for spending limits."""

    set_limit = operation(set_limit)
    remove_limit = operation(remove_limit)
    limits = operation(limits)


class AsyncLimitMethods(AsyncClientBase):
    """The methods of `AsyncClient` for spending limits."""

    set_limit = async_operation(set_limit)
    remove_limit = async_operation(remove_limit)
    limits = async_operation(limits)
