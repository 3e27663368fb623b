"""Turns exceptions into error pages."""

import psycopg

from seapost.database.sqlstates import is_unavailable
from seapost.model import errors


class Problem(Exception):
    """Raised by a view to show an error page with this HTTP status, title and explanation."""

    def __init__(self, status: int, title: str, detail: str = "") -> None:
        super().__init__(title)
        self.status = status
        self.title = title
        self.detail = detail


def problem_of(error: BaseException) -> Problem | None:
    """The page for an expected error. Other errors' messages can contain application data and are never shown."""
    match error:
        case Problem():
            return error
        case BaseExceptionGroup():
            return problem_of(error.exceptions[0])
        case errors.SchemaMissing() | errors.MigrationDirty():
            return Problem(503, "The database is not migrated", str(error))
        case errors.SchemaNewer() | errors.MigrationChanged() | errors.UnsupportedDatabase():
            return Problem(503, "The database does not match this release", str(error))
        case errors.UnknownEvent() | errors.UnknownDelivery() | errors.UnknownDeliverySet():
            return Problem(404, "Not found", str(error))
        case errors.InvalidSetting() | errors.InvalidArgument():
            return Problem(400, "Invalid input", str(error))
        case errors.SeapostError():
            return Problem(403 if isinstance(error, errors.NotAuthorized) else 409, "Request refused", str(error))
        case psycopg.Error():
            return _database_problem(error)
        case _:
            return None


def _database_problem(error: psycopg.Error) -> Problem | None:
    match error:
        case psycopg.errors.InsufficientPrivilege():
            needs = "Seapost's actions need `seapost_operator`; its pages need that role or `seapost_auditor`."
            detail = f"PostgreSQL reports: {error.diag.message_primary}. {needs}"
            return Problem(403, "The database login lacks a role", detail)
        case psycopg.errors.InvalidParameterValue() if error.diag.source_file == "guc.c":  # such as an unknown role
            return Problem(503, "The database refused a setting", f"PostgreSQL reports: {error.diag.message_primary}.")
        case psycopg.errors.UndefinedTable() | psycopg.errors.UndefinedFunction() | psycopg.errors.InvalidSchemaName():
            return Problem(503, "The database is not migrated", "Run the `migrate` command of this release.")
        case psycopg.errors.QueryCanceled() | psycopg.errors.LockNotAvailable():
            return Problem(503, "The database timed out", "Narrow the search, or look for a session that holds a lock.")
        case psycopg.errors.ReadOnlySqlTransaction():
            return Problem(403, "The database is read-only", "Actions need a connection to a writable primary.")
        case _ if is_unavailable(error):
            detail = "Check that PostgreSQL is running and accepts this login. The `doctor` command shows the error."
            return Problem(503, "The database is unavailable", detail)
        case _:
            return None
