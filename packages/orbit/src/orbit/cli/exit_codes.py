"""Exit codes of the `orbit` commands; 0 means that all requested work was done (F85, MIG-08, MIG-20)."""

from enum import IntEnum
from typing import Final


class ExitCode(IntEnum):
    """The exit code of a command. Released numbers keep their meaning."""

    DONE = 0
    FAILED = 1
    USAGE = 2
    ACTIVE_WRITERS = 3
    DIRTY = 4
    HISTORY = 5
    NOT_FOUND = 6
    CHECK_FAILED = 7
    SETTING = 8
    UNREACHABLE = 9
    OUTPUT_LOST = 10
    INTERRUPTED = 130


MEANINGS: Final[dict[ExitCode, str]] = {
    ExitCode.DONE: "Success, including when the output pipe is closed early.",
    ExitCode.FAILED: "The command was rejected or failed. Only `tasks rerun` leaves partial changes, and reports them.",
    ExitCode.USAGE: "An option or argument is unknown, missing or malformed.",
    ExitCode.ACTIVE_WRITERS: "`migrate up` found connections from `orbit serve`; stop the servers first.",
    ExitCode.DIRTY: "A migration was interrupted; inspect the database, then run `orbit migrate resolve`.",
    ExitCode.HISTORY: "A migration file was changed, a version is missing, or the database is newer or not migrated.",
    ExitCode.NOT_FOUND: "The requested object does not exist in this database.",
    ExitCode.CHECK_FAILED: "The check ran and found a problem.",
    ExitCode.SETTING: "A setting is missing or invalid.",
    ExitCode.UNREACHABLE: "The database is unreachable or timed out. A retry may succeed.",
    ExitCode.OUTPUT_LOST: "The command may have succeeded, but writing to standard output failed.",
    ExitCode.INTERRUPTED: "Interrupted from the keyboard. The command can be run again.",
}
