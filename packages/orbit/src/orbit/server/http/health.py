"""Health and readiness (OPS-05)."""

from fastapi import Request, Response

from orbit.model.codes import ErrorCode
from orbit.model.errors import OrbitError
from orbit.server.http.answering import ok
from orbit.server.readiness import Readiness

_OK = '{"status":"ok"}'


class HealthEndpoints:
    """The endpoints for monitoring systems."""

    def __init__(self, readiness: Readiness) -> None:
        self._readiness = readiness

    async def live(self, _request: Request) -> Response:
        """Report liveness. The database is not checked, so that its outage does not cause restarts."""
        return ok(_OK)

    async def ready(self, _request: Request) -> Response:
        """Report readiness, or the reasons why the server is not ready."""
        reasons = await self._readiness.reasons()
        if reasons:
            raise OrbitError(ErrorCode.SERVICE_NOT_READY, reasons=list(reasons))
        return ok(_OK)
