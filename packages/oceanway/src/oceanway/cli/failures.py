"""Maps an exception to a one-line message and an exit code (F85)."""

import psycopg

from oceanway.cli.exit_codes import ExitCode
from oceanway.contracts.extras import needs
from oceanway.installation.errors import ReleaseIncomplete
from seapost.internal import CommandFailure, extra_of
from seapost.internal import failure_of as kernel_failure_of


def failure_of(error: BaseException) -> CommandFailure:
    """The message and exit code for an exception. The kernel's exceptions are reported as `seapost` reports them."""
    from oceanway.client import NotFound, Unavailable  # noqa: PLC0415 - loads httpx

    match error:
        case Unavailable() | NotFound():
            code = ExitCode.NOT_FOUND if isinstance(error, NotFound) else ExitCode.UNREACHABLE
            return CommandFailure(code, type(error).__name__, " ".join(str(error).split()))
        case ModuleNotFoundError() if extra_of(error) in {"remote", "httpx", "server", "console"}:
            return CommandFailure(ExitCode.SETTING, "InvalidSetting", needs("This command", "server"))
        case ReleaseIncomplete():
            return CommandFailure(ExitCode.RELEASE, type(error).__name__, " ".join(str(error).split()))
        case psycopg.errors.UndefinedTable() | psycopg.errors.UndefinedFunction() | psycopg.errors.InvalidSchemaName():
            text = (error.diag.message_primary or "the schema is missing").removesuffix(".")
            message = f"The schema does not match this release: {text}; run `oceanway init`."
            return CommandFailure(ExitCode.SCHEMA, type(error).__name__, message)
        case BaseExceptionGroup():
            return failure_of(error.exceptions[0])  # the first exception of a group is the cause
        case _:
            kernel = kernel_failure_of(error, "oceanway")
            known = {int(code) for code in ExitCode}
            code = ExitCode(kernel.code) if int(kernel.code) in known else ExitCode.FAILED
            return CommandFailure(code, kernel.kind, kernel.message)
