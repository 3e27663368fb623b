"""The exit codes of every command. 0 means that all requested work is complete (F85)."""

from enum import IntEnum
from typing import Final


class ExitCode(IntEnum):
    """Exit codes of `seapost`. Their meanings are stable across releases."""

    DONE = 0
    FAILED = 1
    USAGE = 2
    SETTING = 3
    UNREACHABLE = 4
    SCHEMA = 5
    NOT_FOUND = 6
    CHECK_FAILED = 7
    PARTIAL = 8
    NOT_DRAINED = 9
    OUTPUT_LOST = 10
    INTERRUPTED = 130


ABANDONED: Final = (
    "stopped before all running work was finished and recorded; it will be delivered again, "
    "unless it may start only once"
)
"""The summary that goes with `NOT_DRAINED`."""

MEANINGS: Final[dict[ExitCode, str]] = {
    ExitCode.DONE: "Success, including when the reader closes the output pipe early.",
    ExitCode.FAILED: "The command failed and left no partial change. From `doctor`: the schema has drifted.",
    ExitCode.USAGE: "Usage error: an unknown option, or a missing or malformed argument.",
    ExitCode.SETTING: "A setting is missing or invalid, or the application cannot be loaded.",
    ExitCode.UNREACHABLE: "The database is unreachable or timed out. A retry may succeed.",
    ExitCode.SCHEMA: "The schema is missing, or its version or migration history does not match this release.",
    ExitCode.NOT_FOUND: "The requested object does not exist in this database.",
    ExitCode.CHECK_FAILED: "A check found a problem, such as inconsistent data, a difference or an invalid receipt.",
    ExitCode.PARTIAL: "Partial success; the output lists what remains.",
    ExitCode.NOT_DRAINED: "The worker abandoned running work or leases at shutdown; they are retried or quarantined.",
    ExitCode.OUTPUT_LOST: "The command may have succeeded, but writing to standard output failed.",
    ExitCode.INTERRUPTED: "Interrupted by Ctrl-C. The command is safe to run again.",
}
