"""The exit codes of every command of `oceanway`: 0 only when everything that was asked is done (F85)."""

from enum import IntEnum
from typing import Final


class ExitCode(IntEnum):
    """What a command ended with; a released number keeps its meaning, which is that of the kernel's program."""

    DONE = 0
    FAILED = 1
    USAGE = 2
    SETTING = 3
    UNREACHABLE = 4
    SCHEMA = 5
    NOT_FOUND = 6
    CHECK_FAILED = 7
    NOT_DRAINED = 9
    OUTPUT_LOST = 10
    RELEASE = 11
    INTERRUPTED = 130


MEANINGS: Final[dict[ExitCode, str]] = {
    ExitCode.DONE: "Success.",
    ExitCode.FAILED: "The command was rejected or failed, leaving no partial changes.",
    ExitCode.USAGE: "An option or argument is unknown, missing or malformed.",
    ExitCode.SETTING: "A setting is missing or invalid.",
    ExitCode.UNREACHABLE: "A database is unreachable or timed out. A retry may succeed.",
    ExitCode.SCHEMA: "A database's schema or migration history is missing or does not match this release.",
    ExitCode.NOT_FOUND: "The requested object does not exist.",
    ExitCode.CHECK_FAILED: "The check ran and found a problem.",
    ExitCode.NOT_DRAINED: "The worker stopped before releasing all of its leases; they will expire.",
    ExitCode.OUTPUT_LOST: "The command may have succeeded, but writing to standard output failed.",
    ExitCode.RELEASE: "The active routing definition does not match this release; run `oceanway init`.",
    ExitCode.INTERRUPTED: "Interrupted from the keyboard. The command can be run again.",
}
