"""Command output: tables and lines of text, or one JSON document per result.

Results go to standard output, and errors, notes, progress and logs to standard error, so `--json` output is pure JSON.
Control characters, terminal sequences and direction marks in text from a database or peer are escaped, so that a
producer's data cannot control an operator's terminal (F88).
"""

import json
import sys
import unicodedata
from collections.abc import Callable, Generator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass
from datetime import UTC, date, datetime
from enum import Enum
from pathlib import PurePath
from typing import Final, Protocol, cast
from uuid import UUID

from seapost.model.commands import as_typed
from seapost.model.errors import SeapostError
from seapost.telemetry.sink import SINK

_INERT_CATEGORIES: Final = frozenset({"Cc", "Cf", "Cs", "Zl", "Zp"})
"""Controls, format characters (direction marks among them), lone surrogates, line and paragraph separators."""

NOTHING: Final = "-"


class StdoutClosed(Exception):
    """The reader of standard output closed the pipe."""


class OutputLost(SeapostError):
    """The result could not be written to standard output."""


@dataclass(frozen=True, slots=True)
class Table:
    """A table for text output."""

    columns: tuple[str, ...]
    rows: Sequence[Sequence[object]]
    title: str | None = None


@dataclass(frozen=True, slots=True)
class Fields:
    """One record for text output, with a name and a value per line."""

    values: Mapping[str, object]


class Verbatim(str):
    """Text that is data, such as a payload or SQL. In any other, `as_typed` rewrites the commands."""

    __slots__ = ()


Block = str | Table | Fields


class Advance(Protocol):
    """Advances a progress bar."""

    def __call__(self, steps: int = 1) -> None:
        """Add completed steps."""
        ...


class Bar(Advance, Protocol):
    """A progress bar whose total can be set later."""

    def total(self, steps: int) -> None:
        """Set the total number of steps."""
        ...


class _NoBar:
    """A progress bar that shows nothing."""

    def __call__(self, steps: int = 1) -> None:
        """Do nothing."""

    def total(self, steps: int) -> None:
        """Do nothing."""


def inert(text: str) -> str:
    """Escape non-printing characters, such as ESC, line breaks and direction marks, in JSON style."""
    if text.isascii() and text.isprintable():
        return text
    return "".join(
        _escaped(character) if unicodedata.category(character) in _INERT_CATEGORIES else character for character in text
    )


def _escaped(character: str) -> str:
    short = {"\n": "\\n", "\r": "\\r", "\t": "\\t"}.get(character)
    if short is not None:
        return short
    number = ord(character)
    return f"\\u{number:04x}" if number <= 0xFFFF else f"\\U{number:08x}"  # noqa: PLR2004 - end of the basic plane


def format_value(value: object) -> str:
    """Format a value as one line of escaped text."""
    match value:
        case None:
            return NOTHING
        case bool():
            return "yes" if value else "no"
        case datetime():
            return value.astimezone(UTC).strftime("%Y-%m-%d %H:%M:%S.%f")[:-3] + "Z"
        case list() | tuple():
            return ", ".join(format_value(item) for item in cast("Sequence[object]", value)) or NOTHING
        case bytes():
            return value.hex()
        case Enum():
            return inert(str(value.value))
        case _:
            return inert(str(value))


def to_json(document: object) -> str:
    """The document as one line of ASCII JSON, which is safe to print to a terminal."""
    return json.dumps(document, default=_plain, allow_nan=False)


def _plain(value: object) -> object:
    """Convert a value that `json` cannot serialize."""
    match value:
        case datetime():
            return value.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
        case date():
            return value.isoformat()
        case UUID() | PurePath():
            return str(value)
        case bytes():
            return value.hex()
        case Enum():
            return value.value
        case int() | float() | str():
            return value
        case _:
            raise TypeError(f"{type(value).__name__} has no JSON form")


class Output:
    """Writes the output of one command.

    Args:
        as_json: write JSON instead of text; set by `--json`.
    """

    def __init__(self, *, as_json: bool) -> None:
        self.as_json = as_json

    @property
    def is_terminal(self) -> bool:
        """Whether standard output is a terminal."""
        return sys.stdout.isatty()

    def emit(self, document: object, *blocks: Block) -> None:
        """Write one result: the document in JSON mode, otherwise the blocks.

        Raises:
            StdoutClosed: the reader closed the pipe.
            OutputLost: the result could not be written.
        """
        text = to_json(document) + "\n" if self.as_json else "".join(rendered(block) for block in blocks)
        write_stdout(text)

    def note(self, text: str) -> None:
        """Write a note to standard error, also in JSON mode."""
        write_stderr(as_typed(text))

    def quiet(self) -> AbstractContextManager[Advance]:
        """A progress callback that shows nothing, for short operations."""
        return nullcontext(_NoBar())

    @contextmanager
    def progress(self, description: str, total: int | None = None) -> Generator[Bar]:
        """A bar with the time left (or, without a total, a spinner) on standard error; only on a terminal."""
        if not sys.stderr.isatty():
            yield _NoBar()
            return
        from seapost.runtime.cli import terminal  # noqa: PLC0415 - slow to import

        with terminal.bar(inert(description), total) as shown:
            yield shown

    @contextmanager
    def picture(self) -> Generator[Callable[[str], None]]:
        """Yield a function that replaces the text on the terminal."""
        from seapost.runtime.cli import terminal  # noqa: PLC0415 - slow to import

        with terminal.picture() as show:
            yield show


def write_stdout(text: str) -> None:
    """Write and flush, so that a write error is raised before the command reports success."""
    try:
        sys.stdout.write(text)
        sys.stdout.flush()
    except BrokenPipeError:
        raise StdoutClosed from None
    except UnicodeEncodeError as error:
        raise OutputLost(detail=f"the output cannot be encoded as {error.encoding}; use --json") from None
    except OSError as error:
        raise OutputLost(detail=error.strerror or type(error).__name__) from None


def write_stderr(text: str) -> None:
    """Write one escaped line to standard error, unless it is closed."""
    SINK.write(sys.stderr, inert(text))
    SINK.flush()


def rendered(block: Block) -> str:
    """Render a block as text, including line breaks."""
    match block:
        case str():
            text = block if isinstance(block, Verbatim) else as_typed(block)
            return "".join(f"{inert(line)}\n" for line in text.splitlines() or [""])
        case Fields():
            width = max((len(name) for name in block.values), default=0)
            return "".join(f"{name:<{width}}  {format_value(value)}\n" for name, value in block.values.items())
        case Table():
            rows = [[format_value(value) for value in row] for row in block.rows]
            return _for_terminal(block, rows) if sys.stdout.isatty() else _for_pipe(block, rows)


def _for_pipe(table: Table, rows: list[list[str]]) -> str:
    """Aligned columns without truncation or wrapping, for grep and awk."""
    lines = [list(table.columns), *rows]
    widths = [max(len(line[column]) for line in lines) for column in range(len(table.columns))]
    text = "" if table.title is None else f"{inert(table.title)}\n"
    for line in lines:
        cells = (f"{cell:<{width}}" for cell, width in zip(line, widths, strict=True))
        text += "  ".join(cells).rstrip() + "\n"
    return text


def _for_terminal(table: Table, rows: list[list[str]]) -> str:
    from seapost.runtime.cli import terminal  # noqa: PLC0415 - slow to import

    return terminal.table(table.columns, rows, None if table.title is None else inert(table.title))
