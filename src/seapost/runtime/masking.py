"""Applies `display.masked_fields` for the CLI and the console."""

from __future__ import annotations

from typing import cast

MASK = "***"


def masked(value: object, names: tuple[str, ...]) -> object:
    """The payload with the values of these fields hidden, in any case and at any depth (F88)."""
    hidden = {name.lower() for name in names}

    def walk(node: object) -> object:
        if isinstance(node, dict):
            fields = cast("dict[str, object]", node)
            return {name: MASK if name.lower() in hidden else walk(item) for name, item in fields.items()}
        return [walk(item) for item in cast("list[object]", node)] if isinstance(node, list) else node

    return walk(value)
