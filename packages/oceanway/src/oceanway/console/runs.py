"""A call's bill and a run's timeline, by exact identifier and as the audience may see them (REF-58, OPS-17)."""

from datetime import datetime
from typing import Final

from starlette.responses import Response

from oceanway.api.runs import read_runs
from oceanway.api.store import Row
from oceanway.console import calls, pages, store
from oceanway.console.sessions import api_session, reading
from oceanway.console.spend import exact
from oceanway.contracts.errors import InvalidArgument
from oceanway.installation.layout import Database, Kind
from oceanway.installation.settings import Settings
from oceanway.pipeline.operations.queries import Audience, Found, IdentifierKind, find
from seapost.console import Problem, Visit
from seapost.errors import InvalidSetting

KINDS: Final = tuple(kind.value for kind in IdentifierKind if kind is not IdentifierKind.ACCOUNT)
"""An account's runs are reached through its charges, which are paged."""
TENANTS_MAX: Final = 10


def timeline(audience: Audience, settings: Settings, visit: Visit) -> Response:
    """The search form, and the calls and runs that the identifier belongs to."""
    kind, value = visit.get("kind") or "run", (visit.get("id") or "").strip()
    if kind not in KINDS:
        raise InvalidSetting(f"kind: must be one of {', '.join(KINDS)}.")
    found, window, obstacle = list[Row](), None, ""
    if value and kind == "run":
        try:
            found, window = _in_billing(settings, value)
        except InvalidSetting:  # settings with only core's login still serve the timelines
            obstacle = "The settings have no login `audit.billing`."
        except Problem as problem:
            if audience is Audience.OPERATOR:
                raise
            obstacle = f"{problem.title}. {problem.detail}"
    ids = [value, *(call["id"] for call in found)]
    if audience is not Audience.OPERATOR:  # a link to the window would name its tenant
        ids += [call["window"] for call in found if call["window"]]
        window = None
    members = _window_calls(settings, value, window, pages.offset(visit)) if window else []
    timelines = _timelines(settings, IdentifierKind(kind), ids, audience) if value else []
    return visit.render(
        "oceanway/runs.html",
        calls=[calls.visible(call, audience) for call in found],
        window=window,
        members=members[: pages.PAGE_SIZE],
        next=pages.offset(visit) + pages.PAGE_SIZE if members[pages.PAGE_SIZE :] else None,
        runs=[run for some in timelines for run in some.operations],
        is_truncated=len(found) == TENANTS_MAX or any(some.truncated for some in timelines),
        obstacle=obstacle,
        kinds=KINDS,
        audience=audience.value,
        money=exact,
        parse_time=datetime.fromisoformat,
    )


def _in_billing(settings: Settings, value: str) -> tuple[list[Row], store.Window | None]:
    """Each tenant's call with this ID, and the spending window that has it."""
    found: list[Row] = []
    with reading(settings, Database.BILLING) as billing:
        for stored in store.call_ids(billing, value, TENANTS_MAX):
            session, name = api_session(billing, stored)
            found += calls.described(session, read_runs(session, [name]))
        return found, store.window(billing, value)


def _window_calls(settings: Settings, run_id: str, window: store.Window, offset: int) -> list[Row]:
    """A page of a window's calls, and one more if there is a next page."""
    with reading(settings, Database.BILLING) as billing:
        session, _ = api_session(billing, window.account)
        stored = store.window_calls(billing, run_id, offset, pages.PAGE_SIZE + 1)
        found = calls.described(session, read_runs(session, [one.removeprefix(session.stored("")) for one in stored]))
    return sorted(found, key=lambda call: stored.index(call["id"]))


def _timelines(settings: Settings, kind: IdentifierKind, ids: list[str], audience: Audience) -> list[Found]:
    # The auditor's login must not read the key of the pseudonyms.
    with reading(settings, Database.CORE, Kind.DRIVE if audience is Audience.SUPPORT else Kind.AUDIT) as core:
        try:
            return [find(core, kind, one, audience) for one in dict.fromkeys(ids)]
        except InvalidArgument as error:
            raise InvalidSetting(f"id: {error}") from None
