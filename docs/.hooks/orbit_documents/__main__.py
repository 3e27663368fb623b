"""Writes Orbit's generated documents; `make generate` runs it."""

import sys
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Final

from orbit.server.http.openapi import published_text
from orbit_documents import asyncapi, endpoints
from orbit_documents.schema import frame_schema_text

DOCUMENTS: Final[Mapping[str, Callable[[], str]]] = {
    "schemas/orbit.events.v1.schema.json": frame_schema_text,
    "schemas/orbit.events.v1.asyncapi.json": asyncapi.asyncapi_text,
    "orbit/websocket.md": asyncapi.reference_page,
    "schemas/orbit.openapi.json": published_text,
    "orbit/endpoints.md": endpoints.reference_page,
}
"""Maps each path below `docs` to the function that generates its text."""


def publish(docs: Path) -> None:
    """Write every document below `docs`."""
    for name, text in DOCUMENTS.items():
        path = docs / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text(), encoding="utf-8")


if __name__ == "__main__":
    publish(Path(sys.argv[1] if len(sys.argv) > 1 else "docs"))
