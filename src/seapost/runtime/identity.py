"""The default actor of audit records."""

from __future__ import annotations

import getpass
import os


def actor_name(given: str | None) -> str:
    """Who acts: the name given, else the system user; only ever written into the audit."""
    if given is not None:
        return given
    try:
        return getpass.getuser()
    except (KeyError, OSError):
        return f"user-{os.getuid()}"
