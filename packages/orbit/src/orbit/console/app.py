"""Adds Orbit's pages to the console shell. Each request opens its own connection, so a mount needs no lifespan."""

from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping
from contextlib import asynccontextmanager
from functools import partial
from typing import Final
from uuid import UUID

from psycopg import errors
from starlette.responses import Response

from orbit.console import changes, pages, tasks
from orbit.model.errors import OrbitError
from orbit.store import operator
from orbit.store.database import Database
from seapost.console import Access, Console, Problem, Section, Visit
from seapost.internal import check_dsn

Page = Callable[[Visit, Database], Awaitable[Response]]
_PREVIEWS: Final = {"/task/preview": changes.preview_ending, "/tasks/preview": changes.preview_rerun}


def create_console(dsn: str, *, access: Access, prefix: str = "", role: str | None = None) -> Console:
    """Return the console as an ASGI application. It shows every namespace.

    Args:
        dsn: a login with the `orbit_auditor` role, or `orbit_operator` for payloads and actions.
        prefix: the path under which a reverse proxy publishes it.
        role: a database role to set on each session.
    """
    return Console(orbit_sections(dsn, role=role), access=access, title="Orbit", prefix=prefix)


def orbit_sections(dsn: str, *, role: str | None = None, base: str = "") -> list[Section]:
    """Return Orbit's pages under the path `base`, for a `Console` that also has other sections."""
    opened = partial(_opened, check_dsn(dsn), role)

    async def run(page: Page, visit: Visit) -> Response:
        async with opened() as database:
            return await page(visit, database)

    async def answers(form: UUID, answer: str | None) -> str | None:
        async with opened() as database:
            return await operator.answer(database, form, answer)

    def section(title: str, icon: str, views: Mapping[str, Page], actions: Mapping[str, Page] | None = None) -> Section:
        return Section(
            title,
            {path: partial(run, page) for path, page in views.items()},
            actions={path: partial(run, page) for path, page in (actions or {}).items()},
            answers=answers,
            icon=icon,
            package="orbit.console",
            base=base,
            group="Orbit" if base else "",
        )

    return [
        section("Overview", "activity", {"/": pages.overview}),
        section("Queues", "layers", {"/queues": pages.queues, "/queues/{id}": pages.queue}),
        section(
            "Tasks",
            "list",
            {"/tasks": tasks.listing, "/task": tasks.details} | _PREVIEWS,
            {
                "/task/resolve": changes.resolve,
                "/task/cancel": changes.cancel,
                "/task/rerun": changes.rerun,
                "/tasks/rerun": changes.rerun_many,
            },
        ),
        section(
            "Subscriptions",
            "route",
            {
                "/subscriptions": pages.subscriptions,
                "/subscriptions/{id}": pages.subscription,
                "/subscription/preview": changes.preview_retry,
            },
            {"/subscription/retry": changes.retry},
        ),
    ]


@asynccontextmanager
async def _opened(dsn: str, role: str | None) -> AsyncGenerator[Database]:
    try:
        async with Database(dsn, part="console", size_max=1, role=role) as database:
            yield database
    except OrbitError as error:
        detail = f"{error.detail[:1].upper()}{error.detail[1:]}."
        raise Problem(error.facts.status or 409, error.facts.title, detail) from error
    except errors.InsufficientPrivilege as error:
        detail = "Orbit's pages need `orbit_auditor`. Payloads and actions need `orbit_operator`."
        raise Problem(403, "The database login lacks a role", detail) from error
    except (errors.InvalidSchemaName, errors.UndefinedFunction) as error:
        raise Problem(503, "The database is not migrated", "Run `orbit migrate up`.") from error
