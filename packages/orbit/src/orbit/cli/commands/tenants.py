"""`orbit applications` and `orbit namespaces`."""

import typer

from orbit.cli.exit_codes import ExitCode
from orbit.cli.options import (
    AnyNamespaceOption,
    ApplicationOption,
    DsnOption,
    JsonOption,
    NamespaceOption,
)
from orbit.cli.reporting import report, report_list
from orbit.store import operator

applications = typer.Typer(help="List, disable and enable applications.", no_args_is_help=True)
namespaces = typer.Typer(help="Disable and enable namespaces.", no_args_is_help=True)


@applications.command("list")
def list_applications(
    namespace: AnyNamespaceOption = None, dsn: DsnOption = None, as_json: JsonOption = False
) -> ExitCode:
    """List applications with their namespaces and quotas."""
    return report_list(dsn, as_json, "applications", namespace)


@applications.command("disable")
def disable_application(
    namespace: NamespaceOption, application: ApplicationOption, dsn: DsnOption = None, as_json: JsonOption = False
) -> ExitCode:
    """Reject every request made with the application's credentials. No data is deleted."""
    return report(dsn, as_json, lambda database: operator.set_enabled(database, namespace, application, enabled=False))


@applications.command("enable")
def enable_application(
    namespace: NamespaceOption, application: ApplicationOption, dsn: DsnOption = None, as_json: JsonOption = False
) -> ExitCode:
    """Enable a disabled application."""
    return report(dsn, as_json, lambda database: operator.set_enabled(database, namespace, application, enabled=True))


@namespaces.command("disable")
def disable_namespace(namespace: NamespaceOption, dsn: DsnOption = None, as_json: JsonOption = False) -> ExitCode:
    """Reject every request made with the namespace's credentials. No data is deleted."""
    return report(dsn, as_json, lambda database: operator.set_enabled(database, namespace, enabled=False))


@namespaces.command("enable")
def enable_namespace(namespace: NamespaceOption, dsn: DsnOption = None, as_json: JsonOption = False) -> ExitCode:
    """Enable a disabled namespace."""
    return report(dsn, as_json, lambda database: operator.set_enabled(database, namespace, enabled=True))
