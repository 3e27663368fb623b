"""Turns the PEM text of a variable into a file, for the libraries that take certificates and keys only by path."""

import os
import re
import tempfile
from functools import cache
from pathlib import Path
from typing import IO, Final

_LINE_BREAK: Final = re.compile(r"\\r|\\n|\s")
_BLOCK: Final = re.compile(r"(-{5,}BEGIN [A-Z0-9 ]+-{5,})(.*?)(-{5,}END [A-Z0-9 ]+-{5,})", re.DOTALL)

_kept: Final[list[IO[bytes]]] = []


def is_pem(text: str) -> bool:
    """Whether the text is the content of a file, rather than its name."""
    return "-----BEGIN " in text


@cache
def file_with(text: str) -> Path:
    """A file that lasts as long as the process. On Linux it is in memory, and needs no writable directory.

    Platforms turn the line breaks of a PEM into spaces or a literal backslash and n, so they are restored.
    """
    lines = (line for first, body, last in _BLOCK.findall(text) for line in (first, *_LINE_BREAK.split(body), last))
    if hasattr(os, "memfd_create"):
        path = Path(f"/proc/self/fd/{os.memfd_create('seapost')}")
    else:
        _kept.append(tempfile.NamedTemporaryFile())  # noqa: SIM115 - removed when the process ends
        path = Path(_kept[-1].name)
    path.write_bytes("".join(f"{line}\n" for line in lines if line).encode(errors="replace"))
    return path
