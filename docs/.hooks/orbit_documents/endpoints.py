"""Generates the HTTP reference page from the table of operations."""

from orbit.model.codes import CODES
from orbit.model.limits import BODY_BYTES_MAX, PAGE_SIZE_DEFAULT, PAGE_SIZE_MAX, RESULT_BYTES_MAX, TASK_BODY_BYTES_MAX
from orbit.server.http.operation import Operation
from orbit.server.http.operations import OPERATIONS

_HEAD = f"""\
# Orbit over HTTP

This page is generated from the server's routes. The OpenAPI 3.1 document
[`orbit.openapi.json`](../schemas/orbit.openapi.json), also served at `/openapi.json`, has the full schemas.
Deliveries are claimed and acknowledged over the WebSocket only.

## Conventions

- Send `Authorization: Bearer <token>`. A token in the URL is rejected. The credential determines the namespace and
  application.
- Bodies are UTF-8 JSON objects of at most {BODY_BYTES_MAX} bytes, or {TASK_BODY_BYTES_MAX} for tasks and results.
  Unknown and duplicate fields are rejected, and `1.0` and `1e2` are not integers. `null` counts as omitted, except in
  `result` and `input`, which are stored byte for byte and limited to {RESULT_BYTES_MAX} bytes.
- Every response has an `Orbit-Request-Id` header. Errors are problem details (RFC 9457); match on `code` only.
- Write requests require an `Idempotency-Key` of 1 to 128 visible ASCII characters. Repeating the key and body returns
  the original response with `Idempotency-Replayed: true`; a different body returns `IDEMPOTENCY_CONFLICT`. A failed
  request leaves the key unused. Worker requests need no key, because each attempt has one receipt.
- Lists take `limit` (1 to {PAGE_SIZE_MAX}, default {PAGE_SIZE_DEFAULT}) and `cursor`, the previous page's
  `next_cursor`. A row that exists throughout the pagination appears exactly once.
- A `503` includes `Retry-After`. Retry with the same key.
- A subscription's `cursor_sequence` is the journal scan position, not the acknowledged position.

## Operations

| Method and path | Action | Success | Specific error codes |
| --- | --- | --- | --- |
"""


def reference_page() -> str:
    """Return the page as Markdown."""
    lines = [_row(operation) for operation in sorted(OPERATIONS, key=lambda one: (one.path, one.method))]
    codes = [
        f"| `{code}` | {facts.status} | {facts.title} |"
        for code, facts in sorted(CODES.items(), key=lambda item: (item[1].status or 0, item[0]))
        if facts.status is not None
    ]
    table = "\n## Codes\n\n| Code | Status | Meaning |\n| --- | --- | --- |\n"
    return _HEAD + "\n".join(lines) + "\n" + table + "\n".join(codes) + "\n"


def _row(operation: Operation) -> str:
    action = f"`{operation.action}`" if operation.action else "none"
    answer = f"{operation.status} {operation.answer.__name__}"
    codes = ", ".join(f"`{code}`" for code in dict.fromkeys(operation.codes))
    path = operation.path + ("?" + "&".join(f"{one.name}=" for one in operation.query) if operation.query else "")
    return f"| `{operation.method} {path}` | {action} | {answer} | {codes} |"
