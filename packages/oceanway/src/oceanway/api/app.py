"""The ASGI application of the API."""

import psycopg
from fastapi import FastAPI, Request, Response
from fastapi.exceptions import RequestValidationError
from psycopg import IntegrityError
from starlette.exceptions import HTTPException

from oceanway.api.fast_path import FastPath
from oceanway.api.keys import Key, find_key
from oceanway.api.problems import REJECTIONS, problem, problem_of
from oceanway.api.routes import router
from oceanway.api.store import OUTAGES
from oceanway.api.stripe_endpoint import PATH, StripeEndpoint
from seapost.internal import TITLES, AsyncPool, Refusal, SyncPool, get_logger, is_read_only, problem_response

_log = get_logger(__name__)


def create_app(pool: SyncPool, fast_pool: AsyncPool | None = None, stripe: StripeEndpoint | None = None) -> FastAPI:
    """The API on a pool of connections to billing's database. A `Forwarder` must run for runs to be billed.

    With `fast_pool`, whose connections must autocommit, simple calls take the `FastPath`.
    """
    app = FastAPI(title="OceanWay", version="1", docs_url=None, redoc_url=None, redirect_slashes=False)
    known: dict[bytes, Key] = {}
    app.state.pool, app.state.known_keys = pool, known
    if fast_pool is not None:
        app.add_middleware(FastPath, fast_pool, known, _respond)
    app.include_router(router)
    app.post(PATH, include_in_schema=False)((stripe or StripeEndpoint(pool)).receive)
    for kind in (*REJECTIONS, HTTPException, RequestValidationError, Refusal, *OUTAGES, IntegrityError, Exception):
        app.add_exception_handler(kind, _respond)

    @app.get("/livez", include_in_schema=False)
    async def live() -> dict[str, str]:
        return {"status": "ok"}

    @app.get("/readyz", include_in_schema=False)
    def ready() -> dict[str, str]:
        with pool.connection() as connection:
            find_key(connection, "")
            if is_read_only(connection):
                raise psycopg.errors.ReadOnlySqlTransaction
        return {"status": "ok"}

    return app


async def _respond(_request: Request, error: Exception) -> Response:
    headers = None
    match error:
        case HTTPException():
            found, headers = problem(error.status_code, error.detail), error.headers
        case Refusal():
            found, headers = problem(error.status, error.detail or TITLES[error.name]), error.headers
        case RequestValidationError():
            first = error.errors()[0]
            field = ".".join(str(part) for part in first["loc"][1:]) or "body"
            found = problem(422, f"{field}: {first['msg'].removeprefix('Value error, ')}")
        case psycopg.OperationalError():  # includes deadlocks, timeouts and an exhausted pool
            found, headers = problem(503, "The database is busy or unreachable."), {"retry-after": "1"}
        case psycopg.errors.ReadOnlySqlTransaction():
            found, headers = problem(503, "The database is read-only."), {"retry-after": "1"}
        case IntegrityError():  # the functions check first, so this is a race that they did not foresee
            _log.error("constraint_violated", exc_info=error)
            found = problem(409, f"The request breaks the rule {error.diag.constraint_name}; nothing was changed.")
        case _:
            found = problem_of(error) if isinstance(error, REJECTIONS) else problem(500)
    return problem_response(found.model_dump(exclude_none=True), headers)
