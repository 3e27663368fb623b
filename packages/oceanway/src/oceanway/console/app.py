"""Adds OceanWay's pages to the console shell.

The console is an operator's tool, not a service: it reads each database with that database's own login, copies nothing
between them, and calls no owner read (SEC-06, SEC-08). Its only actions decide calls in review (SEC-18).
"""

import os
from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path
from typing import Final
from uuid import UUID

from starlette.concurrency import run_in_threadpool
from starlette.responses import Response

from oceanway.console import books, decisions, pages, reviews, runs
from oceanway.installation.layout import Database, Kind, process_of
from oceanway.installation.settings import Settings, load_settings
from oceanway.pipeline.operations.queries import Audience
from seapost import runtime
from seapost.console import Access, Console, Section, Visit, outbox_sections
from seapost.errors import InvalidSetting

_Views = Mapping[str, Callable[[Settings, Visit], Response]]
_REVIEW_PAGES: Final = {
    "/reviews": reviews.listed,
    "/reviews/one": reviews.preview_one,
    "/reviews/bulk": reviews.preview_all,
}
_ACCOUNT_PAGES: Final = {
    "/account/calls": books.calls,
    "/account/statement": books.statement,
    "/account/limits": books.limits,
    "/account/payments": books.payments,
}


def create_console(
    settings: Settings | None = None, *, access: Access, audience: str = "operator", prefix: str = ""
) -> Console:
    """Return the console as an ASGI application. It shows every tenant.

    Args:
        settings: by default those that the `oceanway` command reads.
        audience: `support` and `auditor` get only a redacted search for runs, because all other pages name accounts.
        prefix: the path under which a reverse proxy publishes it.
    """
    if audience not in tuple(Audience):
        raise InvalidSetting(f"audience: must be one of {', '.join(Audience)}.")
    loaded = settings or load_settings(None)

    def section(title: str, icon: str, views: _Views, actions: _Views | None = None) -> Section:
        get, post = (
            {path: partial(_in_thread, some[path], loaded) for path in some} for some in (views, actions or {})
        )
        answers = partial(_stored_answer, loaded)
        return Section(title, get, actions=post, answers=answers, icon=icon, package="oceanway.console")

    sections = [section("Runs", "search", {"/runs": partial(runs.timeline, Audience(audience))})]
    if audience == Audience.OPERATOR:
        sections = [
            section("Overview", "activity", {"/": pages.overview}),
            section("Accounts", "wallet", {"/accounts": pages.accounts, "/account": pages.account} | _ACCOUNT_PAGES),
            *sections,
            section("Prices", "list", {"/prices": books.price_books}),
            section("Imports", "inbox", {"/imports": books.import_list}),
            section("Stuck runs", "clock", {"/stuck": pages.stuck}),
            section("Review", "inbox", _REVIEW_PAGES, {"/reviews/decide": decisions.confirm}),
            section("Unbooked", "wallet", {"/unbooked": pages.unbooked_payments}),
            section("Cases", "alert", {"/cases": pages.cases}),
        ]
        for name in Database:
            operator = _Outbox(loaded, name)
            sections += outbox_sections(
                operator, base=f"/outboxes/{name}", group=f"{name.title()} outbox", read_only=True
            )
    return Console(sections, access=access, title="OceanWay", prefix=prefix)


async def _in_thread(view: Callable[[Settings, Visit], Response], settings: Settings, visit: Visit) -> Response:
    return await run_in_threadpool(view, settings, visit)


async def _stored_answer(settings: Settings, form: UUID, text: str | None) -> str | None:
    return await run_in_threadpool(decisions.stored_answer, settings, form, text)


class _Outbox(runtime.Operator):
    """One database's outbox, read with its auditor's login."""

    def __init__(self, settings: Settings, database: Database) -> None:
        values = {"database": {"dsn": settings.process_dsn(process_of(Kind.AUDIT, database))}}
        # `seapost.toml` and `SEAPOST_*` variables may name the role and databases of another application.
        super().__init__(settings=runtime.load_settings(values, file=Path(os.devnull), environment={}))
        self._dispatched = settings.dispatched(database)

    async def status(self, *destinations: str, audit: bool = False) -> runtime.Status:
        """Every database registers all destinations; those it never sends to would appear to lack a dispatcher."""
        return await super().status(*(destinations or self._dispatched), audit=audit)
