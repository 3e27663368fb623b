"""The setting `log.error_details`: whether exceptions' messages and tracebacks are logged and stored with attempts.

Like the log level, it holds for the whole process.
"""

from __future__ import annotations

from collections.abc import Generator
from contextlib import contextmanager
from typing import Final

_BLOCKS: Final[list[None]] = []  # one entry for each open `showing_details` block, in any thread


def shows_details() -> bool:
    """Whether the setting is on."""
    return bool(_BLOCKS)


@contextmanager
def showing_details(*, enabled: bool = True) -> Generator[None]:
    """Turn the setting on until the block ends. Without `enabled`, leave it as it is."""
    if enabled:
        _BLOCKS.append(None)
    try:
        yield
    finally:
        if enabled:
            _BLOCKS.pop()
