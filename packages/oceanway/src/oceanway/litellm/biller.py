"""Reserves funds for a call, and brings its result to OceanWay however long that takes.

Every step is idempotent under the call's ID, so workers that repeat each other's reports bill nothing twice.
"""

import asyncio
import logging
import re
from collections.abc import Mapping, Sequence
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
    Run,
    Unavailable,
    UsageRecord,
)
from oceanway.client.base import transport_of
from oceanway.client.operations import post
from oceanway.litellm.requests import Refusal
from oceanway.litellm.settings import Settings
from oceanway.litellm.spool import ProviderCall, Spool

REPLAY_SECONDS: Final = 2.0
BLOCKED_SECONDS: Final = 15.0
"""Between the attempts to report a call that OceanWay has rejected, for example for lack of funds."""
NAMES_MAX: Final = 10_000

_LOG: Final = logging.getLogger("oceanway.litellm")


class Biller:
    """The plug-in's side of the API, for one event loop."""

    def __init__(self, client: AsyncClient, settings: Settings) -> None:
        self._client = client
        self._send = transport_of(client).send
        self._settings = settings
        self._spool = Spool(settings.spool)
        self._reports: set[asyncio.Task[None]] = set()
        self._books: dict[tuple[str, ...], list[str]] = {}
        self._replay: asyncio.Task[None] | None = None

    def start(self) -> None:
        """Report what is in the spool, from now on."""
        if self._replay is None or self._replay.done():
            self._replay = asyncio.get_running_loop().create_task(self._replay_forever())

    async def describe(self, names: Sequence[str], former: Sequence[str] = ()) -> str:
        """A deployment's price book, or why it has none, as soon as OceanWay answers."""
        while True:
            try:
                return await self._book(names, former)
            except Unavailable:
                await asyncio.sleep(REPLAY_SECONDS)
            except ApiError as error:
                return f"missing ({error})"

    async def _book(self, names: Sequence[str], former: Sequence[str]) -> str:
        """The one price book among the names that fit. OceanWay keeps the choice, for all workers and restarts."""
        if not (found := self._books.get(tuple(names))):
            if not (found := await self._send(post("price-books/choose", list[str], names=names, former_names=former))):
                raise NotFound(f"price_book: the model has no price; publish one of the price books {', '.join(names)}")
            if found[1:]:
                advice = "to choose, set the deployment's model_info.oceanway_price_book"
                best = next(name for name in names if name in found)
                state = f"{found[0]} is in use" + ("" if best == found[0] else f", but {best} fits better")
                _LOG.warning("OceanWay: the price books %s all fit; %s; %s", found, state, advice)
            if len(self._books) >= NAMES_MAX:
                self._books.clear()
            self._books[tuple(names)] = found
        return found[0]

    async def admit(self, call: ProviderCall, estimate: Mapping[str, int], service_tier: str | None = None) -> None:
        """Reserve funds for a call, or raise `Refusal`."""
        try:
            try:
                await self._reserve(call, estimate, service_tier)
            except InsufficientFunds:
                # A call that has ended keeps its reservation until it is reported, be it by another worker.
                for ended in self._spool.due(REPLAY_SECONDS):
                    if ended.account == call.account and ended.is_held:
                        await self._report(ended)
                await self._reserve(call, estimate, service_tier)
        except Unavailable as error:
            _LOG.warning("OceanWay: no reservation for call %s: %s", call.id, error)
            if self._settings.when_down == "refuse":
                self.finish(call)  # releases the reservation, if only the answer was lost
                raise Refusal(503, "billing_unavailable", "billing is unavailable; try again later") from None
            self._note_unheld(call)
        except ApiError as error:
            raise _refusal(call, error) from None

    def _note_unheld(self, call: ProviderCall) -> None:
        """Spool a call that has no reservation, so that it is still listed for review if this process dies."""
        lost = call.model_copy(update={"review": "the proxy ended during the call"})
        try:
            self._spool.put(lost, self._settings.hold_seconds)
        except OSError:
            _LOG.exception("OceanWay: cannot write to the spool")
            raise Refusal(503, "billing_unavailable", "billing is unavailable; try again later") from None

    async def _reserve(self, call: ProviderCall, estimate: Mapping[str, int], service_tier: str | None = None) -> None:
        name = await self._book(call.price_books, call.former_books)
        await self._client.admit(
            call.account,
            name,
            estimate=estimate,
            run_id=call.id,
            expires_in_seconds=self._settings.hold_seconds,
            tags=call.tags,
            service_tier=service_tier,
        )
        call.price_books, call.former_books, call.is_held = [name], [], True

    def finish(self, call: ProviderCall) -> None:
        """Store a call's result, and report it without making the caller wait."""
        try:
            self._spool.put(call, REPLAY_SECONDS)
        except OSError:
            _LOG.exception("OceanWay: cannot write to the spool: %s", call.model_dump_json())
        task = asyncio.get_running_loop().create_task(self._report_once(call))
        self._reports.add(task)
        task.add_done_callback(self._reports.discard)

    async def _report_once(self, call: ProviderCall) -> None:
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

    async def _report(self, call: ProviderCall) -> None:
        """The call leaves the spool only when OceanWay has billed, released or listed it."""
        try:
            if call.review is None and call.usage is not None:
                call.review, call.cause = await self._bill(call), "unpriced"
            elif call.review is None:
                await self._release(call)
            if call.review is not None:
                await self._list(call, call.review)
        except Unavailable:
            raise
        except ApiError as error:
            _LOG.error("OceanWay: call %s of %s is not billed yet: %s", call.id, call.account, error)
            self._spool.put(call, BLOCKED_SECONDS)
        else:
            self._spool.remove(call)

    async def _release(self, call: ProviderCall) -> None:
        """An admission that timed out can still arrive, so an unknown ID is used up by an empty reservation."""
        with suppress(NotFound, Conflict):
            try:
                run = await self._client.close_run(call.id, outcome="failed")
            except NotFound:
                with suppress(Conflict, InsufficientFunds, InvalidRequest):  # it has arrived, or is refused too
                    await self._reserve(call, {"input_tokens": 0})
                run = await self._client.close_run(call.id, outcome="failed")
            if run.outcome == "expired":  # during an outage; the call is known to be free, so it needs no review
                await self._record(call.model_copy(update={"usage": {"input_tokens": 0}}))

    async def _bill(self, call: ProviderCall) -> str | None:
        """Returns why OceanWay will never accept the usage, or None once it has."""
        try:
            await self._client.close_run(call.id, call.usage)
        except InvalidRequest as error:
            return str(error)
        except NotFound, Conflict:  # it was served without a reservation, or that has expired
            return await self._record(call)
        return None

    async def _record(self, call: ProviderCall) -> str | None:
        fields = call.model_dump(include={"id", "account", "usage", "tags", "occurred_at"})
        try:
            record = UsageRecord(price_book=await self._book(call.price_books, call.former_books), **fields)
        except ValidationError as error:
            return "; ".join(f"{one['loc'][0]}: {one['msg']}" for one in error.errors())
        (result,) = await self._client.record([record], bill_expired=True)
        if result.problem is None or result.metered == "billed":  # by another worker, or by an operator
            return None
        status, detail = result.problem.status, result.problem.detail or result.problem.title
        if status in {402, 404}:  # a top-up, a new account or a new price book makes it billable
            raise ApiError(detail, status=status)
        return detail

    async def _list(self, call: ProviderCall, reason: str) -> None:
        detail = re.sub("[^ -~]", "?", f"{reason[:800]}; response {call.response_id or 'unknown'}"[:1_000])
        cause = "unanswered" if call.is_unanswered else call.cause
        review = post(
            f"runs/{call.id}/review", Run, cause=cause, detail=detail, usage=call.usage, broken=call.is_broken
        )
        with suppress(Conflict):  # another worker has reported it, or it is purged
            try:
                await self._send(review)
            except NotFound:  # it was served without a reservation
                await self._reserve(call, {"input_tokens": 0})
                await self._send(review)
        if call.is_unanswered:
            _LOG.warning("OceanWay: call %s of %s got no answer, and is free: %s", call.id, call.account, detail)
        else:
            _LOG.error("OceanWay: call %s of %s needs review: %s", call.id, call.account, detail)


def _refusal(call: ProviderCall, error: ApiError) -> Refusal:
    message = str(error)
    match error:
        case InsufficientFunds():
            kind = "insufficient_quota" if type(error) is InsufficientFunds else "spending_limit_exceeded"
            advice = "Calls that are open or in review reserve funds too. A lower max_tokens needs less."
            return Refusal(402, kind, f"{message}. {advice}")
        case NotFound() if message.startswith("account:"):
            return Refusal(403, "no_account", message)
        case InvalidRequest() if message.startswith("account:"):
            return Refusal(403, "no_account", message)
        case NotFound() | InvalidRequest():
            return Refusal(400, "not_billable", message)
        case _:
            _LOG.error("OceanWay: no reservation for call %s: %s", call.id, message)
            return Refusal(503, "billing_unavailable", f"the proxy's request was rejected: {message}")
