"""Options shared by several commands."""

import os
from pathlib import Path
from typing import Annotated, Final

import typer

from orbit.model.states import Visibility
from seapost.errors import InvalidSetting
from seapost.internal import JsonOption, check_dsn, fallback_dsn

__all__ = [
    "DATABASE_VARIABLE",
    "AnyNamespaceOption",
    "ApplicationOption",
    "AuditDirectoryOption",
    "DsnOption",
    "JsonOption",
    "NamespaceOption",
    "ReasonOption",
    "SomeNamespaceOption",
    "dsn_of",
]

DATABASE_VARIABLE: Final = "ORBIT_DATABASE_URL"

DsnOption = Annotated[
    str | None,
    typer.Option(
        "--dsn",
        metavar="DSN",
        help=(
            f"PostgreSQL connection string. Default: {DATABASE_VARIABLE}, then DATABASE_URL. Put the password "
            "there or in PGPASSWORD to keep it out of process listings."
        ),
    ),
]
NamespaceOption = Annotated[str, typer.Option("--namespace", metavar="N", help="Name of the namespace.")]
SomeNamespaceOption = Annotated[
    str | None,
    typer.Option("--namespace", metavar="N", help="Namespace; required if the application name is ambiguous."),
]
ApplicationOption = Annotated[str, typer.Option("--application", metavar="A", help="Name of the application.")]
AnyNamespaceOption = Annotated[
    str | None, typer.Option("--namespace", metavar="N", help="Limit to this namespace. Default: all.")
]
ReasonOption = Annotated[str, typer.Option("--reason", metavar="TEXT", help="Reason, recorded in the audit log.")]


def _writable_directory(given: Path | None) -> Path | None:
    """Tolerates the line ending that an environment file from Windows leaves."""
    if not (name := str(given or "").rstrip("\r")):
        return None
    if not (Path(name).is_dir() and os.access(name, os.W_OK)):
        raise typer.BadParameter(f"{name} does not exist, or is not a writable directory")
    return Path(name)


AuditDirectoryOption = Annotated[
    Path | None,
    typer.Option(
        "--audit-directory",
        envvar="ORBIT_AUDIT_DIRECTORY",
        file_okay=False,
        callback=_writable_directory,
        help="Directory to which retention exports audit rows. Without it they are never deleted.",
    ),
]
AllResultsOfOption = Annotated[
    list[str] | None,
    typer.Option("--all-results", metavar="A", help="Your application, which sees all results; repeatable."),
]
OwnResultsOfOption = Annotated[
    list[str] | None,
    typer.Option("--own-results", metavar="A", help="A customer's application, which sees only its own; repeatable."),
]


def visibilities_of(all_results: list[str] | None, own_results: list[str] | None) -> dict[str, Visibility]:
    """The visibility that the options give each application."""
    visibilities: dict[str, Visibility] = dict.fromkeys(all_results or (), "all")
    for name in own_results or ():
        if visibilities.setdefault(name, "own") != "own":
            raise typer.BadParameter(f"{name} has both --all-results and --own-results")
    return visibilities


def dsn_of(given: str | None) -> str:
    """Return the connection string from the option, or else from the environment.

    Raises:
        InvalidSetting: it is missing or malformed. The message never includes it.
    """
    found = given or os.environ.get(DATABASE_VARIABLE, "").strip() or fallback_dsn(os.environ)
    if not found:
        message = f"No database is configured; set {DATABASE_VARIABLE} or pass --dsn."
        if os.environ.get("DATABASE_URL", "").strip():
            message += " DATABASE_URL is set but cannot be used: it must start with postgresql://, without quotes."
        raise InvalidSetting(message)
    return check_dsn(found)
