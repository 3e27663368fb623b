"""Quarantine by cause, and the redelivery of one group (RTY-07)."""

from __future__ import annotations

import secrets

from starlette.responses import Response

from seapost.console.visit import Visit
from seapost.model.errors import InvalidSetting
from seapost.runtime import Operator, RedeliveryOptions


async def groups(visit: Visit, operator: Operator) -> Response:
    """The groups and the latest jobs."""
    found, jobs = await operator.quarantine_groups(), await operator.redelivery.jobs(limit=20)
    return visit.render("outbox/quarantine.html", groups=found, jobs=jobs)


async def preview(visit: Visit, operator: Operator) -> Response:
    """A group's deliveries. The form carries the preview's time, and a key that makes a second submit harmless."""
    destination, reason = visit.text("destination"), visit.text("reason")
    return visit.render(
        "outbox/quarantine_group.html",
        preview=await operator.quarantine_preview(destination, reason),
        page=await operator.quarantine(destination=destination, reason=reason, cursor=visit.get("cursor")),
        key=f"console-{secrets.token_hex(8)}",
    )


async def redeliver(visit: Visit, operator: Operator) -> Response:
    """Queue what the preview showed."""
    if (as_of := visit.time("as_of")) is None:
        raise InvalidSetting("as_of: must be the time of a preview.")
    job = await operator.redelivery.run_group(
        visit.text("destination"),
        visit.text("reason"),
        as_of=as_of,
        key=visit.text("key"),
        case=visit.text("case"),
        authorization=visit.uuid("authorization") if visit.get("authorization") else None,
        options=RedeliveryOptions(wait_seconds=5),
    )
    notice = f"Deliveries queued: {job.processed:,}. Job {job.idempotency_key} is {job.state}."
    return visit.redirect(visit.url("/quarantine"), notice)
