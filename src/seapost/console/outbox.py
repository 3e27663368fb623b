"""The sections and the console of a Seapost outbox."""

from collections.abc import Awaitable, Callable, Mapping
from functools import partial

from starlette.responses import Response

from seapost.console.access import VARIABLE, Access, User
from seapost.console.app import Console, Section, View
from seapost.console.glances import unused_features
from seapost.console.pages import changes, deliveries, destinations, events, records, tasks
from seapost.console.visit import Visit
from seapost.database.urls import Dsn
from seapost.model.errors import InvalidSetting
from seapost.runtime import Operator, Settings
from seapost.runtime.serving.submissions import outbox_answers

OutboxView = Callable[[Visit, Operator], Awaitable[Response]]


def create_console(
    dsn: Dsn | None = None, *, settings: Settings | None = None, access: Access | None = None, prefix: str = ""
) -> Console:
    """The console of an outbox, as an ASGI application. It connects per request and needs no lifespan events.

    Args:
        dsn, settings: the database, as for `Operator`.
        access: by default, read-only for the holders of `SEAPOST_CONSOLE_TOKEN`.
        prefix: as for `Console`.
    """
    if access is None and (access := Access()).token_is_random:
        raise InvalidSetting(f"access: must be given unless {VARIABLE} is set.")
    return Console(outbox_sections(Operator(dsn, settings=settings)), access=access, prefix=prefix)


def outbox_sections(operator: Operator, *, base: str = "", group: str = "", read_only: bool = False) -> list[Section]:
    """Seapost's pages, for a `Console` that also has others.

    Args:
        base, group: as for `Section`.
        read_only: offer neither actions nor payloads, whatever the user's permissions.
    """

    def bind(view: OutboxView) -> View:
        async def bound(visit: Visit) -> Response:
            if read_only:
                visit.user = User(visit.user.name)
            async with operator.session(actor=visit.user.name) as session:
                if visit.request.method != "POST":
                    visit.hidden = {f"{base}/{name}" for name in await unused_features(session)}
                return await view(visit, session)

        return bound

    def section(
        title: str, icon: str, pages: Mapping[str, OutboxView], actions: Mapping[str, OutboxView] | None = None
    ) -> Section:
        reads = {path: bind(view) for path, view in pages.items()}
        writes = {path: bind(view) for path, view in (actions or {}).items() if not read_only}
        answers = partial(outbox_answers, operator.settings)
        return Section(title, reads, actions=writes, answers=answers, icon=icon, base=base, group=group)

    return [
        section("Tasks", "repeat", {"/": tasks.home}),
        section(
            "Overview",
            "activity",
            {"/overview": destinations.overview, "/destinations/{destination:path}": destinations.show},
            {"/pause": destinations.pause, "/resume": destinations.resume},
        ),
        section(
            "Deliveries",
            "inbox",
            {
                "/deliveries": deliveries.search,
                "/deliveries/preview": changes.preview,
                "/quarantine": deliveries.quarantine,
                "/quarantine/group": deliveries.quarantine,
            },
            {"/deliveries/action": changes.act},
        ),
        section(
            "Events",
            "search",
            {"/events": events.search, "/events/{id}": events.show, "/events/{id}/cancel": changes.preview_cancel},
            {"/events/{id}/cancel": changes.cancel},
        ),
        section("Routes", "route", {"/routes": records.routes}),
        section(
            "Projections", "layers", {"/projections": records.projections, "/projections/version": records.projection}
        ),
        section("Archives", "archive", {"/archives": records.archives}),
        section("Retention", "clock", {"/retention": records.retention}),
        section("Audit log", "list", {"/audit": records.audit}),
    ]
