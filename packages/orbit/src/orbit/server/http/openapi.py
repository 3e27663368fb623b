"""Generates the OpenAPI 3.1 document from the table of operations (GEN-10).

The schemas of bodies, responses and problems, including their limits, come from the wire models. Each status of an
operation lists its possible error codes.
"""

import json
from collections import Counter
from functools import cache
from itertools import groupby
from typing import Any, Final, cast

from pydantic import BaseModel
from pydantic.json_schema import models_json_schema

from orbit.model.codes import CODES, ErrorCode
from orbit.server.http.answering import ID_LENGTH_MAX, REPLAYED, REQUEST_ID
from orbit.server.http.headers import IDEMPOTENCY_KEY, KEY_PATTERN
from orbit.server.http.operation import Operation, Parameter
from orbit.server.http.operations import OPERATIONS
from orbit.wire.problems import MEDIA_TYPE, Problem

VERSION: Final = "1.0.0"
_REF: Final = "#/components/schemas/{model}"
_PATH_IDS: Final = ("subscription_id", "delivery_id", "task_id", "attempt_id")
_ABOUT: Final = """\
Tasks, their confirmed results, and durable subscriptions to those results.

Delivery is at least once, over the WebSocket protocol `orbit.events.v1` only: there is no claim and no acknowledgement
over HTTP. `task.needs_review` is neither success nor final failure; an authoritative result may follow.
A subscription's `cursor_sequence` is the journal scan position, not the acknowledged position. Sequence 0 is the start
of the journal, which does not include results from before it was enabled.

Bodies are UTF-8 JSON objects. Unknown and duplicate fields are rejected, and integers must not have a fraction or an
exponent. `null` in an optional field counts as omitted, except for `result`. Errors are problem details (RFC 9457);
match on `code` only.

Write requests carry an `Idempotency-Key`. A retry with the same key and body, for example after a lost response,
returns the original response and has no further effect."""


def document_text(prefix: str = "") -> str:
    """The document as it is served, below a proxy's path prefix if there is one."""
    return _compact_text().replace('"servers":[{"url":"/"}]', f'"servers":[{{"url":{json.dumps(prefix or "/")}}}]', 1)


@cache
def _compact_text() -> str:
    return json.dumps(document(), ensure_ascii=False, separators=(",", ":"))


def published_text() -> str:
    """The document as it is committed."""
    return json.dumps(document(), ensure_ascii=False, indent=2) + "\n"


def document() -> dict[str, Any]:
    """Build the OpenAPI document."""
    paths: dict[str, dict[str, Any]] = {}
    for operation in OPERATIONS:
        paths.setdefault(operation.path, {})[operation.method.lower()] = _operation(operation)
    return {
        "openapi": "3.1.0",
        "info": {"title": "Orbit", "version": VERSION, "description": _ABOUT},
        "servers": [{"url": "/"}],
        "paths": dict(sorted(paths.items())),
        "components": {
            "schemas": _schemas(),
            "headers": _HEADERS,
            "responses": {name: _refusal(codes) for codes, name in _shared_refusals().items()},
            "securitySchemes": {
                "token": {
                    "type": "http",
                    "scheme": "bearer",
                    "bearerFormat": "orbit_ and 43 base64url characters",
                    "description": "Send the token in the Authorization header. A token in the URL is rejected.",
                }
            },
        },
    }


_HEADERS: Final[dict[str, Any]] = {
    REQUEST_ID: {
        "description": "request ID in the server log",
        "required": True,
        "schema": {"type": "string", "pattern": "^req_[0-9a-f]{32}$"},
    },
    REPLAYED: {
        "description": "present if this is the stored response to an earlier request with the same key and body",
        "schema": {"const": "true"},
    },
    "Location": {"description": "URL of the created resource", "required": True, "schema": {"type": "string"}},
    "WWW-Authenticate": {"required": True, "schema": {"const": "Bearer"}},
    "Retry-After": {"description": "seconds", "required": True, "schema": {"type": "integer", "minimum": 1}},
}


def _schemas() -> dict[str, Any]:
    models: list[type[BaseModel]] = [Problem]
    for operation in OPERATIONS:
        models += [model for model in (operation.body, operation.answer) if model is not None]
    unique = list(dict.fromkeys(models))
    _, definitions = models_json_schema([(model, "validation") for model in unique], ref_template=_REF)
    schemas: dict[str, Any] = {name: _plain(schema) for name, schema in sorted(definitions["$defs"].items())}
    for operation in OPERATIONS:
        if operation.body is not None:
            schemas[operation.body.__name__]["x-bytes-max"] = operation.body.bytes_max
    return schemas


def _plain(schema: Any) -> Any:  # noqa: ANN401 - a JSON Schema is any JSON
    """Remove generated titles and null defaults from a schema; properties called `title` are kept."""
    if isinstance(schema, list):
        return [_plain(item) for item in cast("list[Any]", schema)]
    if not isinstance(schema, dict):
        return schema
    return {
        name: {member: _plain(inner) for member, inner in value.items()} if name == "properties" else _plain(value)
        for name, value in cast("dict[str, Any]", schema).items()
        if name != "title" and not (name == "default" and value is None)
    }


def _operation(operation: Operation) -> dict[str, Any]:
    described: dict[str, Any] = {
        "operationId": operation.name,
        "summary": operation.summary,
        "parameters": [*_path_parameters(operation), *_key(operation), *map(_query_parameter, operation.query)],
        "responses": _responses(operation),
    }
    if operation.action is not None:
        described["description"] = f"Requires the action `{operation.action}`."
        described["security"] = [{"token": []}]
    if operation.body is not None:
        described["requestBody"] = {
            "required": True,
            "description": f"At most {operation.body.bytes_max} bytes.",
            "content": {"application/json": {"schema": _reference(operation.body)}},
        }
    return described


def _path_parameters(operation: Operation) -> list[dict[str, Any]]:
    schema = {"type": "string", "minLength": 1, "maxLength": ID_LENGTH_MAX, "pattern": "^[A-Za-z0-9_]+$"}
    return [
        {"name": name, "in": "path", "required": True, "schema": schema}
        for name in _PATH_IDS
        if f"{{{name}}}" in operation.path
    ]


def _key(operation: Operation) -> list[dict[str, Any]]:
    if not operation.keyed:
        return []
    schema = {"type": "string", "pattern": KEY_PATTERN}
    return [{"name": IDEMPOTENCY_KEY, "in": "header", "required": True, "schema": schema}]


def _query_parameter(parameter: Parameter) -> dict[str, Any]:
    described = {"name": parameter.name, "in": "query", "description": parameter.summary, "schema": parameter.schema}
    return {**described, "style": "form", "explode": True} if parameter.repeatable else described


def _responses(operation: Operation) -> dict[str, Any]:
    found: dict[str, Any] = {str(operation.status): _success(operation)}
    shared = _shared_refusals()
    for codes in _refusals(operation):
        found[str(CODES[codes[0]].status)] = (
            {"$ref": f"#/components/responses/{shared[codes]}"} if codes in shared else _refusal(codes)
        )
    return found


def _refusals(operation: Operation) -> list[tuple[ErrorCode, ...]]:
    """Return the error codes of an operation, grouped by HTTP status."""
    return [tuple(codes) for _, codes in groupby(operation.problems, key=lambda code: CODES[code].status)]


@cache
def _shared_refusals() -> dict[tuple[ErrorCode, ...], str]:
    """Name the groups of error codes that several operations share."""
    uses = Counter(codes for operation in OPERATIONS for codes in _refusals(operation))
    names: dict[tuple[ErrorCode, ...], str] = {}
    numbers: Counter[int] = Counter()
    for codes in sorted(codes for codes, times in uses.items() if times > 1):
        status = CODES[codes[0]].status or 0
        numbers[status] += 1
        names[codes] = f"Problem{status}" if numbers[status] == 1 else f"Problem{status}_{numbers[status]}"
    return names


def _success(operation: Operation) -> dict[str, Any]:
    headers = [REQUEST_ID]
    if operation.keyed:
        headers.append(REPLAYED)
    if operation.located is not None:
        headers.append("Location")
    content = {"application/json": {"schema": _reference(operation.answer)}}
    return {"description": operation.summary, "headers": _header_references(headers), "content": content}


def _refusal(codes: tuple[ErrorCode, ...]) -> dict[str, Any]:
    headers = [REQUEST_ID]
    if ErrorCode.UNAUTHENTICATED in codes:
        headers.append("WWW-Authenticate")
    if {ErrorCode.SERVICE_BUSY, ErrorCode.SERVICE_NOT_READY}.intersection(codes):
        headers.append("Retry-After")
    lines = "\n".join(f"- `{code}`: {CODES[code].title}" for code in codes)
    return {
        "description": lines,
        "headers": _header_references(headers),
        "content": {
            MEDIA_TYPE: {
                "schema": {
                    "allOf": [_reference(Problem), {"properties": {"code": {"enum": [str(code) for code in codes]}}}]
                }
            }
        },
    }


def _header_references(names: list[str]) -> dict[str, Any]:
    return {name: {"$ref": f"#/components/headers/{name}"} for name in names}


def _reference(model: type[BaseModel]) -> dict[str, str]:
    return {"$ref": _REF.format(model=model.__name__)}
