"""The OpenAPI description of the receiver, written from the same contracts that read the requests."""

from typing import Any, Final

from fastapi import FastAPI
from fastapi.openapi.utils import get_openapi
from pydantic import BaseModel
from pydantic.json_schema import models_json_schema

from seapost.inbox.receipts.reading import ReceiptReadRequest, ReceiptReadResult
from seapost.server.problems import MEDIA_TYPE, Problem
from seapost.transport import headers, wire

_REF: Final = "#/components/schemas/{model}"

_PROBLEMS: Final = {
    "400": "The request is invalid",
    "401": "The workload token is missing or not valid",
    "403": "The workload token does not match this request",
    "404": "This receiver has no such consumer",
    "408": "Timed out reading the request body",
    "413": "The request body is too large",
    "415": "The body must be application/json",
    "500": "Internal error; search the receiver's log for the reference",
    "503": "The receiver is busy or its database is unavailable; retry after the delay in `Retry-After`",
    "504": "The consumer did not finish in time",
}

_HEADERS: Final = (
    (
        headers.TIMEOUT,
        "integer",
        "Deadline in milliseconds. The receiver responds before it with the results that are ready.",
    ),
    (
        headers.ERROR_TEXT_BYTES,
        "integer",
        "Capacity for `message` and `traceback` in each failed result, in bytes. Without it, results have neither.",
    ),
    (headers.LAST_ATTEMPTS, "string", "Hexadecimal. Bit N is set if a failure quarantines the delivery at position N."),
)

_CALLS: Final[tuple[tuple[str, type[BaseModel], type[BaseModel], str], ...]] = (
    (
        wire.PATH,
        wire.WireRequest,
        wire.WireResponse,
        "Deliver a batch of events. Returns one result per delivery, in request order.",
    ),
    (
        wire.RECEIPT_PATH,
        ReceiptReadRequest,
        ReceiptReadResult,
        "Read one receipt by its full identity. Receipts cannot be listed.",
    ),
)


def describe(app: FastAPI) -> None:
    """Make the application answer `/openapi.json` with the complete description."""

    def openapi() -> dict[str, Any]:
        if app.openapi_schema is None:
            app.openapi_schema = _document(app)
        return app.openapi_schema

    app.openapi = openapi


def _document(app: FastAPI) -> dict[str, Any]:
    document = get_openapi(
        title=app.title, version=app.version, description=app.description, routes=app.routes, tags=app.openapi_tags
    )
    models: list[type[BaseModel]] = [Problem]
    for path, request, response, summary in _CALLS:
        models += [request, response]
        operation: dict[str, Any] = document["paths"][path]["post"]
        operation["summary"] = summary
        operation["security"] = [{"workloadToken": []}]
        operation["requestBody"] = {"required": True, "content": {wire.MEDIA_TYPE: {"schema": _reference(request)}}}
        operation["responses"] = {
            "200": {
                "description": "The batch was processed; each delivery has its own result",
                "content": {wire.MEDIA_TYPE: {"schema": _reference(response)}},
            },
            **_problems(_PROBLEMS),
        }
    document["paths"][wire.PATH]["post"]["parameters"] = [
        {"name": name, "in": "header", "schema": {"type": kind}, "description": text} for name, kind, text in _HEADERS
    ]
    ready: dict[str, Any] = document["paths"]["/readyz"]["get"]["responses"]
    ready.update(_problems({"503": "An inbox is not ready"}))
    if metrics := document["paths"].get("/metrics"):
        metrics["get"]["responses"]["200"]["content"] = {"text/plain": {"schema": {"type": "string"}}}
    _, definitions = models_json_schema([(model, "validation") for model in models], by_alias=True, ref_template=_REF)
    components: dict[str, Any] = document.setdefault("components", {})
    components.setdefault("schemas", {}).update(definitions.get("$defs", {}))
    components["securitySchemes"] = {
        "workloadToken": {
            "type": "http",
            "scheme": "bearer",
            "bearerFormat": "JWT",
            "description": "Signed with Ed25519 and valid for at most 60 seconds; its bindings must match the request.",
        }
    }
    return document


def _reference(model: type[BaseModel]) -> dict[str, str]:
    return {"$ref": _REF.format(model=model.__name__)}


def _problems(texts: dict[str, str]) -> dict[str, Any]:
    content = {MEDIA_TYPE: {"schema": _reference(Problem)}}
    return {status: {"description": text, "content": content} for status, text in texts.items()}
