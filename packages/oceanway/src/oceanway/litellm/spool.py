"""Keeps each call's result in a file until OceanWay has it."""

import logging
import os
import time
from collections.abc import Iterator
from datetime import datetime
from pathlib import Path
from typing import Any, Final

from pydantic import BaseModel, ValidationError

from oceanway.wire.runs import Cause
from seapost.errors import InvalidSetting

_LOG: Final = logging.getLogger("oceanway.litellm")


class ProviderCall(BaseModel):
    """One request to a provider. Files outlive a release: add only fields with defaults.

    Attributes:
        price_books: the names that fit, in order; one, once the call is admitted.
        former_books: the names among which an earlier plug-in may have chosen.
        is_held: whether OceanWay has confirmed the admission.
        review: why the call cannot be billed. With neither this nor `usage`, the provider did not serve it.
        is_unanswered: the provider sent no full count, and the caller received no output.
        is_broken: the provider broke the stream, so the reservation ends at its expiry.
    """

    id: str
    account: str
    price_books: list[str]
    tags: dict[str, str]
    occurred_at: datetime
    former_books: list[str] = []
    response_id: str | None = None
    is_held: bool = False
    usage: dict[str, Any] | None = None
    review: str | None = None
    cause: Cause = "no_count"
    is_unanswered: bool = False
    is_broken: bool = False


class Spool:
    """A directory that any number of processes share. A file's modification time says when it is due."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory.absolute()
        try:
            (directory / "review").mkdir(mode=0o700, parents=True, exist_ok=True)
            probe = directory / f"{os.getpid()}.tmp"
            probe.touch()
            probe.unlink()
        except OSError as error:
            raise InvalidSetting(f"callback_settings.oceanway.spool: must be a writable directory: {error}") from None

    def put(self, call: ProviderCall, due_in_seconds: float) -> None:
        """Store a call. Without a reservation, this file is its only trace, so it is flushed to disk."""
        path, due = self._directory / f"{call.id}.json", time.time() + due_in_seconds
        partial = path.with_suffix(f".{os.getpid()}.tmp")
        with partial.open("w", encoding="utf-8") as file:
            file.write(call.model_dump_json())
            if not call.is_held and (call.usage or call.review):
                file.flush()
                os.fsync(file.fileno())
        os.utime(partial, (due, due))
        partial.replace(path)

    def remove(self, call: ProviderCall) -> None:
        """Forget a call that OceanWay has."""
        (self._directory / f"{call.id}.json").unlink(missing_ok=True)

    def due(self, within_seconds: float = 0) -> Iterator[ProviderCall]:
        """The calls that a process has left behind or could not report, and those that are due soon."""
        for path in self._directory.glob("*.json"):
            try:
                if path.stat().st_mtime <= time.time() + within_seconds:
                    yield ProviderCall.model_validate_json(path.read_bytes())
            except FileNotFoundError:  # another worker was faster
                continue
            except ValidationError:
                _LOG.error("OceanWay: %s is damaged, and moves to the directory review", path)
                path.replace(self._directory / "review" / path.name)
