"""Maps an exception to a one-line message and an exit code (F85).

Errors that the `seapost` CLI handles get the same message here. Only the exit codes and the messages that name a
command are specific to Orbit.
"""

from typing import Final

import psycopg

from orbit.cli.exit_codes import ExitCode
from orbit.model.codes import ErrorCode
from orbit.model.errors import OrbitError
from orbit.store.migrations import MigrationRefused, for_orbit
from seapost.internal import CommandFailure
from seapost.internal import ExitCode as KernelExitCode
from seapost.internal import failure_of as kernel_failure_of

_OF_KERNEL: Final[dict[KernelExitCode, ExitCode]] = {
    KernelExitCode.USAGE: ExitCode.USAGE,
    KernelExitCode.SETTING: ExitCode.SETTING,
    KernelExitCode.UNREACHABLE: ExitCode.UNREACHABLE,
    KernelExitCode.SCHEMA: ExitCode.HISTORY,
    KernelExitCode.NOT_FOUND: ExitCode.NOT_FOUND,
    KernelExitCode.CHECK_FAILED: ExitCode.CHECK_FAILED,
    KernelExitCode.OUTPUT_LOST: ExitCode.OUTPUT_LOST,
}
_UNREACHABLE: Final = frozenset({ErrorCode.SERVICE_BUSY, ErrorCode.SERVICE_NOT_READY})


def failure_of(error: BaseException) -> CommandFailure:
    """Return the exit code and message for an exception."""
    match error:
        case OrbitError():
            return CommandFailure(
                _code_of(error.code), str(error.code), " ".join(f"{error.code}: {error.detail}".split())
            )
        case MigrationRefused():
            return CommandFailure(ExitCode(error.exit_code), type(error).__name__, " ".join(str(error).split()))
        case psycopg.errors.UndefinedTable() | psycopg.errors.UndefinedFunction() | psycopg.errors.InvalidSchemaName():
            text = (error.diag.message_primary or "the schema is missing").removesuffix(".")
            message = f"The schema does not match this release: {text}; run `orbit migrate up`."
            return CommandFailure(ExitCode.HISTORY, type(error).__name__, message)
        case BaseExceptionGroup():
            return failure_of(error.exceptions[0])  # report only the first cause
        case _:
            kernel = kernel_failure_of(error, "orbit")
            code = _OF_KERNEL.get(KernelExitCode(kernel.code), ExitCode.FAILED)
            return CommandFailure(code, kernel.kind, for_orbit(kernel.message))


def _code_of(code: ErrorCode) -> ExitCode:
    if code in _UNREACHABLE:
        return ExitCode.UNREACHABLE
    return ExitCode.NOT_FOUND if code.endswith("_NOT_FOUND") else ExitCode.FAILED
