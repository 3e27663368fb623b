"""Runs the application's functions that find a webhook's endpoint, each time in a transaction (WHK-02).

A destination can send each event to another URL, such as that of the customer whom it concerns. The application
declares two functions for that in an `EndpointLookup` (`endpoints/lookup.py`). Before each attempt, the dispatcher
calls `Finder.find`, which runs `find` to get the endpoint (`dispatcher/webhooks/endpoints.py`). If that endpoint
answers 410 Gone, `report_gone` runs `find` again, and then `on_gone` if the endpoint is still the same.

No inbox or receipt is involved, but the functions are called like handlers, so this borrows three parts of the inbox.
`Handler` passes the arguments, and `Workers` runs the call in a thread or asyncio task. `Link` holds the transaction's
connection, and can end its session after a timeout.
"""

import asyncio
from collections.abc import Callable
from contextlib import AsyncExitStack, nullcontext, suppress
from dataclasses import dataclass, replace
from typing import Any
from uuid import UUID

from seapost.contracts.envelope import Envelope
from seapost.contracts.events import Event
from seapost.inbox.endpoints.lookup import EndpointLookup
from seapost.inbox.failures import HandlerTimedOut, NotOpened
from seapost.inbox.handlers.handler import Handler
from seapost.inbox.handlers.metadata import Received
from seapost.inbox.inbox import Inbox
from seapost.inbox.link import Link, required_link
from seapost.inbox.scheduling.workers import Workers, error_of
from seapost.inbox.transactions.transaction import Open, resolved
from seapost.model.delivery import Claim
from seapost.model.errors import Reject, Retry
from seapost.transport.webhook_endpoint import InvalidEndpoint, WebhookEndpoint


@dataclass(slots=True)
class Question:
    """One delivery whose endpoint is wanted.

    Attributes:
        group: stands for the event's tenant, or else its aggregate. While too many lookups of a group hang, its further
            ones fail at once, so that it cannot take every thread.
        gone: the endpoint that has answered 410, if this lookup is to report it to `on_gone`.
        answer: what `find` has returned.
        link: the connection, once the transaction is open.
        prepared: always None. `Handler` expects the attribute.
    """

    claim: Claim
    envelope: Envelope
    event: Event
    group: UUID
    gone: WebhookEndpoint | None = None
    answer: object = None
    link: Link | None = None
    prepared: None = None

    @property
    def received(self) -> Received:
        """The event's metadata, for a `find` that takes it as its third argument."""
        number, is_last = self.claim.attempt_number, self.claim.is_last_attempt
        return Received.of(self.envelope, number, self.claim.member.consumer_name, is_last_attempt=is_last)

    @property
    def is_gone(self) -> bool:
        """Whether the answer is the endpoint that gave 410; its owner may have changed the URL meanwhile."""
        found, gone = self.answer, self.gone
        return gone is not None and isinstance(found, WebhookEndpoint) and (found.id, found.url) == (gone.id, gone.url)


class Finder:
    """Runs the functions of one `EndpointLookup`, in transactions from `open_transaction`."""

    def __init__(self, destination: str, lookup: EndpointLookup, open_transaction: Open) -> None:
        self.lookup = lookup
        self._open: Callable[[], Any] = open_transaction
        self._find = Handler.of(Event, lookup.find)
        self._on_gone = Handler(Event, lookup.on_gone or (lambda *_: None), self._find.is_async, wants_received=False)
        self._workers = Workers(Inbox(destination, transactions=lookup.transactions))
        self._interrupting: set[asyncio.Task[None]] = set()

    async def find(self, question: Question) -> WebhookEndpoint | None:
        """The endpoint. Raises `LookupFailed`."""
        await self._run(question)
        if not isinstance(answer := question.answer, WebhookEndpoint | None):
            raise LookupFailed(InvalidEndpoint(f"find: must return a WebhookEndpoint, not {type(answer).__name__}."))
        return answer

    async def report_gone(self, question: Question, endpoint: WebhookEndpoint) -> None:
        """Commit `on_gone`, unless the endpoint has changed. Raises `LookupFailed`."""
        await self._run(replace(question, gone=endpoint, answer=None, link=None))

    async def aclose(self) -> None:
        """End the threads."""
        await self._workers.aclose()
        if self._interrupting:
            await asyncio.wait(self._interrupting)

    async def _run(self, question: Question) -> None:
        if self._workers.refuses(question.group):
            raise LookupFailed(HandlerTimedOut())
        ended = self._workers.start(lambda: self._transact(question), is_async=self._find.is_async)
        try:
            await asyncio.wait([ended], timeout=self.lookup.timeout_seconds)
        finally:
            if not ended.done():
                self._workers.abandon(ended, question.group)
                if question.link is not None:  # frees its locks, and its slot in the pool
                    self._interrupting.add(task := asyncio.create_task(question.link.interrupt()))
                    task.add_done_callback(self._interrupting.discard)
        if not ended.done():
            raise LookupFailed(NotOpened() if question.link is None else HandlerTimedOut())
        if (error := error_of(ended)) is not None:
            raise LookupFailed(error)

    async def _transact(self, question: Question) -> None:
        """Call `find`, and `on_gone` if it applies.

        For synchronous functions this coroutine runs in a thread, where it never suspends.
        """
        call = Handler.call_async if self._find.is_async else Handler.call
        async with AsyncExitStack() as stack:
            block = self._open()
            opened = await stack.enter_async_context(block) if self._find.is_async else stack.enter_context(block)
            question.link = link = required_link(opened)
            # When reporting a 410, `Retry` or `Reject` means that the application has already disabled the endpoint.
            with nullcontext() if question.gone is None else suppress(Retry, Reject):
                question.answer = await resolved(call(self._find, opened.handed, question.event, question))
            if question.is_gone:
                await resolved(call(self._on_gone, opened.handed, question.answer, question))  # pyright: ignore[reportArgumentType]
            await resolved(opened.flush())
            # Discard the connection if a parameter, such as a tenant's `search_path`, would reach the next lookup.
            link.monitor.discard |= link.monitor.has_lasting_parameter


class LookupFailed(Exception):
    """Signal: a function of the application raised `error`, which may be any BaseException, or did not return."""

    def __init__(self, error: BaseException) -> None:
        self.error = error
        super().__init__()
