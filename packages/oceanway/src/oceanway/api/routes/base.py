"""What all routes share: authentication, problem responses and query parameters."""

import re
from typing import Annotated, Final

from fastapi import APIRouter, Query, Security
from fastapi.security import HTTPBearer
from pydantic import BeforeValidator

from oceanway import wire
from oceanway.api.requests import AuthenticatedRoute

_PROBLEM: Final = {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}


def new_router() -> APIRouter:
    """A router under /v1 that requires a key."""
    return APIRouter(
        prefix="/v1",
        route_class=AuthenticatedRoute,
        dependencies=[Security(HTTPBearer(auto_error=False))],
        generate_unique_id_function=lambda route: route.name,
        responses={
            "4XX": {"description": "The request was rejected and changed nothing.", "content": _PROBLEM},
            "5XX": {"description": "The request may have been applied, and can be repeated.", "content": _PROBLEM},
        },
    )


def _bound(value: str) -> str:
    if not re.match(r"\d{4}-\d\d-\d\d", value):
        raise ValueError("must be a date such as 2026-01-31, or an RFC 3339 time")
    return f"{value}T00:00:00Z" if len(value) == len("2026-01-31") else value


Bound = Annotated[
    Annotated[wire.Instant, BeforeValidator(_bound)] | None, Query(description="A time, or a date for midnight UTC.")
]
Offset = Annotated[int, Query(ge=0, lt=2**31)]
Limit = Annotated[int, Query(ge=1, le=wire.PAGE_MAX)]
