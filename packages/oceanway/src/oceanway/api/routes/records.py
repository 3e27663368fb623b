"""The routes for past usage and imports."""

from typing import Final

from fastapi import Response

from oceanway import wire
from oceanway.api import imports, records
from oceanway.api.requests import Meter, Reader
from oceanway.api.routes.base import Limit, Offset, new_router
from oceanway.wire.records import Import, NewImport, PeriodRows, PeriodUsage, SimilarRecords, UsageSample

router: Final = new_router()


@router.post("/usage", response_model=list[wire.RecordResult])
def record_usage(caller: Meter, body: wire.UsageBatch) -> Response:
    """Bill past usage. The results are in the order of the records. Scope: `meter`."""
    return caller.respond(lambda session: records.record(session, body))


@router.post("/usage/similar")
def find_similar_usage(caller: Reader, body: UsageSample) -> list[SimilarRecords]:
    """Find imported records that these may be copies of. Known and invalid records are left out. Scope: `read`."""
    return caller.execute(lambda session: records.similar(session, body.records))


@router.post("/usage/periods")
def find_usage_in_periods(caller: Reader, body: PeriodRows) -> list[PeriodUsage]:
    """Total the billed usage that these sums may include, by period and import. Scope: `read`."""
    return caller.execute(lambda session: records.in_periods(session, body))


@router.post("/usage/taken")
def find_taken_ids(caller: Reader, body: wire.Lookup) -> list[str]:
    """Find those of the IDs that a usage record or run has, even if it is purged. Scope: `read`."""
    return caller.execute(lambda session: records.taken(session, body.ids))


@router.post("/imports", response_model=Import)
def begin_import(caller: Meter, body: NewImport) -> Response:
    """Begin or resume an import. Send its ID with each batch of usage. Scope: `meter`."""
    return caller.respond(lambda session: imports.begin(session, body))


@router.get("/imports")
def list_imports(caller: Reader, offset: Offset = 0, limit: Limit = wire.PAGE_MAX) -> list[Import]:
    """List the imports that have billed something, newest first. Scope: `read`."""
    return caller.execute(lambda session: imports.list_imports(session, offset, limit))


@router.post("/imports/{import_id}/undo")
def undo_import(caller: Meter, import_id: wire.Id) -> Import:
    """Undo the next records of an import. Repeat it while the state is `undoing` or `refunding`. Scope: `meter`."""
    return caller.execute(lambda session: imports.undo(session, import_id))
