"""Converts an exception to a one-line message and an exit code, without a traceback (F85)."""

import os
import traceback
from dataclasses import dataclass
from enum import IntEnum
from typing import Final

import psycopg
import typer

from seapost.model import errors
from seapost.model.commands import as_typed
from seapost.model.errors import SeapostError
from seapost.model.extras import extra_of, needs
from seapost.runtime.cli.exit_codes import ExitCode
from seapost.runtime.cli.output import OutputLost

__all__ = ["DEBUG_VARIABLE", "ChildFailed", "CommandFailure", "debugging", "failure_of"]

DEBUG_VARIABLE: Final = "SEAPOST_DEBUG"
"""If this variable is 1, an unexpected error also shows its source location, for bug reports."""

_GRANT: Final = "Grant the missing privilege to the login role."
_GRANTS: Final = {
    "seapost": "Grant the login a role that has the privilege: `GRANT seapost_auditor TO <login>` to inspect, or "
    "seapost_operator to also retry and repair. Migrations need the schema's owner, and workers `migrate --grant`.",
    "orbit": "Grant the login a role that has the privilege: orbit_auditor to inspect, or orbit_operator to change.",
}

_CODES: Final[tuple[tuple[type[SeapostError], ExitCode], ...]] = (
    (OutputLost, ExitCode.OUTPUT_LOST),
    (errors.InvalidSetting, ExitCode.SETTING),
    (errors.SchemaMissing, ExitCode.SCHEMA),
    (errors.SchemaNewer, ExitCode.SCHEMA),
    (errors.MigrationDirty, ExitCode.SCHEMA),
    (errors.MigrationChanged, ExitCode.SCHEMA),
    (errors.UnsupportedDatabase, ExitCode.SCHEMA),
    (errors.MigrationBlocked, ExitCode.UNREACHABLE),
    (errors.EventsInUse, ExitCode.UNREACHABLE),
    (errors.UnknownEvent, ExitCode.NOT_FOUND),
    (errors.UnknownDelivery, ExitCode.NOT_FOUND),
    (errors.UnknownDeliverySet, ExitCode.NOT_FOUND),
    (errors.NoActiveDeliverySet, ExitCode.NOT_FOUND),
)


@dataclass(frozen=True, slots=True)
class CommandFailure:
    """A command's failure. `kind` is the error's class name, as listed in the error reference."""

    code: IntEnum
    kind: str
    message: str

    def to_json(self) -> dict[str, object]:
        """The failure as a JSON object."""
        return {"error": {"kind": self.kind, "message": self.message, "exitCode": int(self.code)}}


class ChildFailed(Exception):
    """A child process failed, and the command ends with its message and exit code."""

    def __init__(self, failure: CommandFailure) -> None:
        self.failure = failure
        super().__init__(failure.message)


def failure_of(error: BaseException, program: str = "seapost") -> CommandFailure:
    """Describe an exception of a program. Unexpected ones include their message, which is not logged elsewhere."""
    match error:
        case ChildFailed():
            return error.failure
        case SeapostError():
            return CommandFailure(_code_of(error), type(error).__name__, as_typed(_one_line(str(error))))
        case typer.TyperException():
            return CommandFailure(ExitCode.USAGE, "UsageError", _one_line(error.format_message()))
        case psycopg.Error():
            return _database_failure(error, program)
        case BaseExceptionGroup():
            return failure_of(error.exceptions[0], program)  # the first exception is the cause
        case ModuleNotFoundError() if extra := extra_of(error):
            is_explained = isinstance(error.__cause__, ModuleNotFoundError)
            return CommandFailure(
                ExitCode.SETTING, "InvalidSetting", str(error) if is_explained else needs("This command", extra)
            )
        case OSError():
            name = f"{error.filename}: " if error.filename else ""
            text = error.strerror or str(error) or type(error).__name__
            return CommandFailure(ExitCode.FAILED, type(error).__name__, _one_line(f"{name}{text}"))
        case _:
            kind = type(error).__name__
            where = _location(error)
            return CommandFailure(ExitCode.FAILED, kind, _one_line(f"Unexpected {kind}: {error}{where}"))


def _code_of(error: SeapostError) -> ExitCode:
    return next((code for kind, code in _CODES if isinstance(error, kind)), ExitCode.FAILED)


def _database_failure(error: psycopg.Error, program: str) -> CommandFailure:
    kind = type(error).__name__
    text = _one_line(error.diag.message_primary or str(error)).removesuffix(".")
    match error:
        case psycopg.errors.InsufficientPrivilege() if error.pgresult is None and " grant " in text:
            return CommandFailure(ExitCode.FAILED, kind, text)
        case psycopg.errors.InsufficientPrivilege():
            return CommandFailure(ExitCode.FAILED, kind, f"Database error: {text}. {_GRANTS.get(program, _GRANT)}")
        case psycopg.errors.QueryCanceled() | psycopg.errors.LockNotAvailable():
            return CommandFailure(ExitCode.UNREACHABLE, kind, f"The database timed out: {text}.")
        case psycopg.errors.UndefinedTable() | psycopg.errors.UndefinedFunction() | psycopg.errors.InvalidSchemaName():
            message = f"The schema does not match this release: {text}; run `seapost migrate`."
            return CommandFailure(ExitCode.SCHEMA, kind, as_typed(message))
        case psycopg.errors.ReadOnlySqlTransaction():
            message = f"The database is read-only: {text}. Lift the write freeze, or connect to the primary."
            return CommandFailure(ExitCode.FAILED, kind, message)
        case psycopg.OperationalError():
            return CommandFailure(ExitCode.UNREACHABLE, kind, f"The database cannot be reached: {text}.")
        case _:
            return CommandFailure(ExitCode.FAILED, kind, f"Database error: {text} (SQLSTATE {error.sqlstate}).")


def _location(error: BaseException) -> str:
    frames = traceback.extract_tb(error.__traceback__)
    if not frames:
        return ""
    return f" (in {frames[-1].name}; set {DEBUG_VARIABLE}=1 for a traceback to report)"


def debugging() -> bool:
    """Whether unexpected errors show their source location."""
    return os.environ.get(DEBUG_VARIABLE) == "1"


def _one_line(text: str) -> str:
    return " ".join(text.split())
