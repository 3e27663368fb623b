"""A run's timeline from the read model, by exact identifier and redacted for the audience (REF-58, OPS-17)."""

from __future__ import annotations

from datetime import datetime
from typing import Final

from starlette.responses import Response

from oceanway.api.runs import read_runs
from oceanway.console.sessions import api_session, reading
from oceanway.console.spend import exact
from oceanway.contracts.errors import InvalidArgument
from oceanway.installation.layout import Database, Kind
from oceanway.installation.settings import Settings
from oceanway.pipeline.operations.queries import Audience, IdentifierKind, find
from oceanway.upkeep.store import window_of
from seapost.console import Visit
from seapost.errors import InvalidSetting

KINDS: Final = tuple(kind.value for kind in IdentifierKind if kind is not IdentifierKind.ACCOUNT)
"""An account's runs are reached through its charges, which are paged."""


def timeline(audience: Audience, settings: Settings, visit: Visit) -> Response:
    """The search form, and the runs that the identifier belongs to. An operator also sees a call's bill."""
    kind, value = visit.get("kind") or "run", visit.get("id")
    if kind not in KINDS:
        raise InvalidSetting(f"kind: must be one of {', '.join(KINDS)}.")
    found = call = bill = None
    prefix = ""
    if value is not None:
        # The auditor's login must not read the key of the pseudonyms.
        login = Kind.DRIVE if audience is Audience.SUPPORT else Kind.AUDIT
        with reading(settings, Database.CORE, login) as core:
            try:
                found = find(core, IdentifierKind(kind), value.strip(), audience)
            except InvalidArgument as error:
                raise InvalidSetting(f"id: {error}") from None
        if kind == "run" and audience is Audience.OPERATOR:
            with reading(settings, Database.BILLING) as billing:
                session, name = api_session(billing, value.strip())
                call, prefix = window_of(billing, value.strip()), session.stored("")
                bill = next(iter(read_runs(session, [name])), None)
    return visit.render(
        "oceanway/runs.html",
        found=found,
        call=call,
        bill=bill,
        prefix=prefix,
        kinds=KINDS,
        audience=audience.value,
        money=exact,
        parse_time=datetime.fromisoformat,
    )
