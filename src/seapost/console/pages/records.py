"""The pages without actions: routes, projections, archives, retention and the audit log."""

from starlette.responses import Response

from seapost.console.glances import backlog
from seapost.console.problems import Problem
from seapost.console.visit import Visit
from seapost.runtime import Operator
from seapost.store.status import COUNT_CEILING


async def routes(visit: Visit, operator: Operator) -> Response:
    """The routes of one version, by default the active one, and the list of versions."""
    return visit.render(
        "outbox/routes.html",
        routes=await operator.routes(visit.get("version"), cursor=visit.get("cursor")),
        versions=await operator.route_versions(limit=20, cursor=visit.get("versions")),
    )


async def projections(visit: Visit, operator: Operator) -> Response:
    """Every projection version."""
    found = await operator.projections()
    backlogs = {one: await backlog(operator, one) for one in found.items}
    return visit.render("outbox/projections.html", found=found, backlogs=backlogs, ceiling=COUNT_CEILING)


async def projection(visit: Visit, operator: Operator) -> Response:
    """One version and its open gaps."""
    wanted = visit.text("database"), visit.text("name"), visit.text("version")
    found = await operator.projections()
    for one in found.items:
        if (one.database, one.name, one.version) == wanted:
            gaps = await operator.projection_gaps(
                one.name, one.version, database=one.database, cursor=visit.get("cursor")
            )
            counts = await backlog(operator, one)
            return visit.render("outbox/projection.html", one=one, gaps=gaps, backlog=counts, ceiling=COUNT_CEILING)
    if found.unavailable:
        raise Problem(503, "The consumer database is unavailable", found.unavailable)
    raise Problem(404, "Not found", "This projection version is not registered.")


async def archives(visit: Visit, operator: Operator) -> Response:
    """The registered archives."""
    return visit.render("outbox/archives.html", page=await operator.archives(cursor=visit.get("cursor")))


async def retention(visit: Visit, operator: Operator) -> Response:
    """The policy, partitions, purges and legal holds."""
    found, holds = await operator.retention(), await operator.legal_holds(cursor=visit.get("cursor"))
    return visit.render("outbox/retention.html", found=found, holds=holds)


async def audit(visit: Visit, operator: Operator) -> Response:
    """The audit log, newest first."""
    return visit.render("outbox/audit.html", page=await operator.audit_log(cursor=visit.get("cursor")))
