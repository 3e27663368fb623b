"""Bounds the text that explains a failed attempt, so that JSON and PostgreSQL accept it whatever it held."""

from typing import Final

MESSAGE_LENGTH_MAX: Final = 500
TRACEBACK_LENGTH_MAX: Final = 8_000
CUT: Final = "…"


def bounded_message(text: object, length_max: int = MESSAGE_LENGTH_MAX) -> str | None:
    """The start of the text as one printable line; None if it is empty or no text."""
    if not isinstance(text, str):
        return None
    line = _printable(" ".join(text[: 8 * MESSAGE_LENGTH_MAX].split()))
    return line[: length_max - 1] + CUT if len(line) > length_max else line or None


def bounded_traceback(text: object, length_max: int = TRACEBACK_LENGTH_MAX) -> str | None:
    """The end of the text, where the exception is, as printable lines; None if it is empty or no text."""
    if not isinstance(text, str):
        return None
    lines = "\n".join(map(_printable, text[-2 * length_max :].expandtabs(4).splitlines())).rstrip()
    return CUT + lines[len(lines) - length_max + 1 :] if len(lines) > length_max else lines or None


def _printable(line: str) -> str:
    return line if line.isprintable() else "".join(one if one.isprintable() else ascii(one)[1:-1] for one in line)
