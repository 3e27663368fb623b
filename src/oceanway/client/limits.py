"""The clients' methods for spending limits."""

from __future__ import annotations

from functools import partial
from typing import Final
from uuid import uuid4

from pydantic import TypeAdapter

from oceanway.client.base import AsyncClientBase, ClientBase
from oceanway.client.models import PAGE_MAX
from oceanway.client.models.limits import LimitPeriod, SpendingLimit
from oceanway.client.operations import Amount, Operation, json_body, path_segment

_LIMITS: Final = TypeAdapter(list[SpendingLimit])


def _change(account: str, path: str, **fields: object) -> Operation[SpendingLimit]:
    """POST /accounts/{account}/limits or limits/remove. The key keeps a delayed attempt from undoing a later change."""
    return Operation(
        f"accounts/{path_segment(account)}/{path}",
        SpendingLimit.model_validate_json,
        json_body(**fields),
        headers={"idempotency-key": str(uuid4())},
    )


def _limits(account: str, offset: int) -> Operation[list[SpendingLimit]]:
    """GET /accounts/{account}/limits, one page."""
    path = f"accounts/{path_segment(account)}/limits"
    return Operation(path, _LIMITS.validate_json, query={"offset": offset, "limit": PAGE_MAX})


class LimitMethods(ClientBase):
    """The methods of `Client` for spending limits."""

    def set_limit(
        self,
        account: str,
        amount: Amount,
        *,
        tag: str,
        value: str | None = None,
        period: LimitPeriod = "month",
        time_zone: str | None = None,
        new_tag: bool = False,
    ) -> SpendingLimit:
        """Limit what the calls with a tag's value may cost in each period; without `value`, each value apart."""
        terms = {"amount": amount, "time_zone": time_zone, "new_tag": new_tag}
        return self._api.send(_change(account, "limits", tag=tag, value=value, period=period, **terms))

    def remove_limit(
        self, account: str, *, tag: str, value: str | None = None, period: LimitPeriod = "month"
    ) -> SpendingLimit:
        """Remove a limit and return it, or raise `NotFound`."""
        return self._api.send(_change(account, "limits/remove", tag=tag, value=value, period=period))

    def limits(self, account: str) -> list[SpendingLimit]:
        """List an account's limits with their use in the present period."""
        return self._pages(partial(_limits, account))


class AsyncLimitMethods(AsyncClientBase):
    """The methods of `AsyncClient` for spending limits."""

    async def set_limit(
        self,
        account: str,
        amount: Amount,
        *,
        tag: str,
        value: str | None = None,
        period: LimitPeriod = "month",
        time_zone: str | None = None,
        new_tag: bool = False,
    ) -> SpendingLimit:
        """Limit what the calls with a tag's value may cost in each period; without `value`, each value apart."""
        terms = {"amount": amount, "time_zone": time_zone, "new_tag": new_tag}
        return await self._api.send(_change(account, "limits", tag=tag, value=value, period=period, **terms))

    async def remove_limit(
        self, account: str, *, tag: str, value: str | None = None, period: LimitPeriod = "month"
    ) -> SpendingLimit:
        """Remove a limit and return it, or raise `NotFound`."""
        return await self._api.send(_change(account, "limits/remove", tag=tag, value=value, period=period))

    async def limits(self, account: str) -> list[SpendingLimit]:
        """List an account's limits with their use in the present period."""
        return await self._pages(partial(_limits, account))
