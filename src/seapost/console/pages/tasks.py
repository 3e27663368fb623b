"""The first page of a project that has tasks."""

from starlette.responses import Response

from seapost.console.glances import last_runs
from seapost.console.pages import destinations
from seapost.console.visit import Visit
from seapost.model.health import Diagnosis
from seapost.model.task_names import DESTINATION_PREFIXES
from seapost.runtime import Operator
from seapost.runtime.jobs.task_table import read_tasks


async def home(visit: Visit, operator: Operator) -> Response:
    """Each task's figures, below what holds up their queues. An outbox without queues shows its overview instead."""
    if visit.section in visit.hidden:
        visit.section = f"{visit.base}/overview"
        return await destinations.overview(visit, operator)
    status = await operator.status()
    async with operator.readers.connection() as connection:
        table = await read_tasks(connection)
    troubled = {name: one for name, one in status.diagnoses.items() if one.severity != "ok"}
    queues = {name: one for name, one in troubled.items() if name.startswith(DESTINATION_PREFIXES)}
    return visit.render(
        "outbox/tasks.html",
        status=status,
        table=table,
        runs=await last_runs(operator),
        troubled={name: one for name, one in queues.items() if not _is_in_table(one)},
        others=len(troubled) - len(queues) + sum(one.state != "ok" for one in status.streams),
    )


def _is_in_table(diagnosis: Diagnosis) -> bool:
    """Whether it says only that some jobs have failed, which the table says better."""
    has_raised = (diagnosis.cause or "").startswith("handler-")
    return diagnosis.code == "quarantined" or (diagnosis.code == "backing_off" and has_raised)
