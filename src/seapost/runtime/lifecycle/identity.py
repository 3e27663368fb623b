"""The default actor of audit records."""

import getpass
import os


def actor_name(given: str | None) -> str:
    """The actor for audit records: the given name, or else the operating system user."""
    if given is not None:
        return given
    try:
        return getpass.getuser()
    except KeyError, OSError:
        return f"user-{os.getuid()}"
