"""Takes the hold for a call, and brings its result to OceanWay however long that takes.

Every step is idempotent under the call's ID, so workers that repeat each other's reports bill nothing twice.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Mapping
from contextlib import suppress
from typing import Final

from pydantic import ValidationError

from oceanway.client import (
    ApiError,
    AsyncClient,
    Conflict,
    InsufficientFunds,
    InvalidRequest,
    NotFound,
    Unavailable,
    UsageRecord,
)
from oceanway.litellm.requests import Refusal
from oceanway.litellm.settings import Settings
from oceanway.litellm.spool import Call, Spool

REPLAY_SECONDS: Final = 2.0
BLOCKED_SECONDS: Final = 15.0
"""Between the attempts to report a call that OceanWay has rejected, for example for lack of funds."""
NAME_SECONDS: Final = 10.0
"""How long a model's price book is used before its other names are tried again."""
NAMES_MAX: Final = 10_000

_LOG: Final = logging.getLogger("oceanway.litellm")


class Biller:
    """The plug-in's side of the API, for one event loop."""

    def __init__(self, client: AsyncClient, settings: Settings) -> None:
        self._client = client
        self._settings = settings
        self._spool = Spool(settings.spool)
        self._reports: dict[asyncio.Task[None], str] = {}
        self._names: dict[tuple[str, ...], tuple[str, float]] = {}
        self._replay: asyncio.Task[None] | None = None

    def start(self) -> None:
        """Report what is in the spool, from now on."""
        if self._replay is None or self._replay.done():
            self._replay = asyncio.get_running_loop().create_task(self._replay_forever())

    async def admit(self, call: Call, estimate: Mapping[str, int]) -> None:
        """Hold funds for a call, or raise `Refusal`."""
        try:
            try:
                await self._hold(call, estimate)
            except InsufficientFunds:
                earlier = [task for task, account in self._reports.items() if account == call.account]
                if not earlier:
                    raise
                await asyncio.wait(earlier)  # they release the holds of calls that have ended
                await self._hold(call, estimate)
        except Unavailable as error:
            _LOG.warning("OceanWay: no hold for call %s: %s", call.id, error)
            if self._settings.when_down == "refuse":
                self.finish(call)  # releases the hold, if only the answer was lost
                raise Refusal(503, "billing_unavailable", "billing is unavailable; try again later") from None
            self._note_unheld(call)
        except ApiError as error:
            raise _refusal(call, error) from None

    def _note_unheld(self, call: Call) -> None:
        """Take the place of the hold, which would list the call if this process died."""
        lost = call.model_copy(update={"review": "the proxy ended during the call"})
        try:
            self._spool.put(lost, self._settings.hold_seconds)
        except OSError:
            _LOG.exception("OceanWay: cannot write to the spool")
            raise Refusal(503, "billing_unavailable", "billing is unavailable; try again later") from None

    async def _hold(self, call: Call, estimate: Mapping[str, int]) -> None:
        names = tuple(call.price_books)
        known, until = self._names.get(names, ("", 0.0))
        is_known = time.monotonic() < until
        for name in (known,) if is_known else names:
            try:
                await self._client.admit(
                    call.account,
                    name,
                    estimate=estimate,
                    run_id=call.id,
                    expires_in_seconds=self._settings.hold_seconds,
                    tags=call.tags,
                )
            except NotFound as error:
                if not str(error).startswith("price_book:"):
                    raise
                continue
            if not is_known:
                if len(self._names) >= NAMES_MAX:
                    self._names.clear()
                self._names[names] = name, time.monotonic() + NAME_SECONDS
            call.price_books, call.is_held = [name], True
            return
        raise NotFound(f"price_book: the model has no price; publish one of the price books {', '.join(names)}")

    def finish(self, call: Call) -> None:
        """Store a call's result, and report it without making the caller wait."""
        try:
            self._spool.put(call, REPLAY_SECONDS)
        except OSError:
            _LOG.exception("OceanWay: cannot write to the spool: %s", call.model_dump_json())
        task = asyncio.get_running_loop().create_task(self._report_once(call))
        self._reports[task] = call.account
        task.add_done_callback(self._reports.pop)

    async def _report_once(self, call: Call) -> None:
        with suppress(Unavailable):
            await self._report(call)

    async def _replay_forever(self) -> None:
        while True:
            try:
                for call in self._spool.due():
                    await self._report(call)
            except Unavailable as error:
                _LOG.warning("OceanWay: usage waits in %s: %s", self._settings.spool, error)
            except Exception:  # noqa: BLE001 - the loop must outlive any error
                _LOG.exception("OceanWay: cannot report the usage in %s", self._settings.spool)
            await asyncio.sleep(REPLAY_SECONDS)

    async def _report(self, call: Call) -> None:
        """The call leaves the spool only when OceanWay has billed, released or listed it."""
        try:
            if call.review is None and call.usage is not None:
                call.review = await self._bill(call)
            elif call.review is None:
                await self._release(call)
            if call.review is not None:
                await self._list(call)
        except Unavailable:
            raise
        except ApiError as error:
            _LOG.error("OceanWay: call %s of %s is not billed yet: %s", call.id, call.account, error)
            self._spool.put(call, BLOCKED_SECONDS)
        else:
            self._spool.remove(call)

    async def _release(self, call: Call) -> None:
        """An admission that timed out can still arrive, so an unknown ID is used up by an empty hold."""
        with suppress(NotFound, Conflict):
            try:
                run = await self._client.close_run(call.id, outcome="failed")
            except NotFound:
                with suppress(Conflict, InsufficientFunds, InvalidRequest):  # it has arrived, or is refused too
                    await self._hold(call, {"input_tokens": 0})
                run = await self._client.close_run(call.id, outcome="failed")
            if run.outcome == "expired":  # during an outage; the call is known to be free, so it needs no review
                await self._record(call.model_copy(update={"usage": {"input_tokens": 0}}))

    async def _bill(self, call: Call) -> str | None:
        """Returns why OceanWay will never accept the usage, or None once it has."""
        try:
            await self._client.close_run(call.id, call.usage)
        except InvalidRequest as error:
            return str(error)
        except (NotFound, Conflict):  # it was served without a hold, or the hold has expired
            return await self._record(call)
        return None

    async def _record(self, call: Call) -> str | None:
        fields = call.model_dump(include={"id", "account", "usage", "tags", "occurred_at"})
        status, detail = None, ""
        for name in call.price_books:
            try:
                record = UsageRecord(price_book=name, **fields)
            except ValidationError as error:
                return "; ".join(f"{one['loc'][0]}: {one['msg']}" for one in error.errors())
            (result,) = await self._client.record([record], bill_expired=True)
            if result.problem is None or result.metered == "billed":  # by another worker, or by an operator
                return None
            status, detail = result.problem.status, result.problem.detail or result.problem.title
            if not detail.startswith("price_book:"):
                break
        if status in {402, 404}:  # a top-up, a new account or a new price book makes it billable
            raise ApiError(detail, status=status)
        return detail

    async def _list(self, call: Call) -> None:
        path = self._spool.keep_for_review(call)
        try:
            await self._client.close_run(call.id, outcome="expired")
        except NotFound:
            await self._hold(call, {"input_tokens": 0})
            await self._client.close_run(call.id, outcome="expired")
        except Conflict:  # another worker has reported it, or it is purged
            pass
        _LOG.error("OceanWay: call %s of %s needs review: %s; see %s", call.id, call.account, call.review, path)


def _refusal(call: Call, error: ApiError) -> Refusal:
    message = str(error)
    match error:
        case InsufficientFunds():
            kind = "insufficient_quota" if type(error) is InsufficientFunds else "spending_limit_exceeded"
            return Refusal(402, kind, f"{message}. A lower max_tokens needs less.")
        case NotFound() if message.startswith("account:"):
            return Refusal(403, "no_account", message)
        case InvalidRequest() if message.startswith("account:"):
            return Refusal(403, "no_account", message)
        case NotFound() | InvalidRequest():
            return Refusal(400, "not_billable", message)
        case _:
            _LOG.error("OceanWay: no hold for call %s: %s", call.id, message)
            return Refusal(503, "billing_unavailable", f"the proxy's request was rejected: {message}")
