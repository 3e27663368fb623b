"""`oceanway key`: API keys."""

from pathlib import Path
from typing import Annotated, Any

import typer
from psycopg import Connection

from oceanway.api import keys
from oceanway.api.store import DEFAULT_TENANT
from oceanway.cli.exit_codes import ExitCode
from oceanway.cli.options import ConfigOption, JsonOption
from oceanway.installation.layout import Kind, process_of
from oceanway.installation.settings import load_settings
from seapost.internal import Output, Table, connect

key_app = typer.Typer(help="Manage the keys of the HTTP API.", no_args_is_help=True)


@key_app.command("create")
def create(
    scope: Annotated[list[keys.Scope] | None, typer.Option(help="What the key may do. Repeatable.")] = None,
    account: Annotated[
        str | None, typer.Option(metavar="ID", help="Instead, only read this account's funds, calls and statements.")
    ] = None,
    tenant: Annotated[str, typer.Option(help="Namespace of accounts, price books and runs.")] = DEFAULT_TENANT,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Create a key and print it. It cannot be shown again."""
    if account is None and not scope:
        raise typer.BadParameter("is required without --account", param_hint="--scope")
    if account is not None and set(scope or ()) - {keys.Scope.READ}:
        raise typer.BadParameter("a key for one account can only read", param_hint="--scope")
    with _connect(config) as connection:
        if account is None:
            key = keys.create_key(connection, tenant, scope or ())
        else:
            key = keys.create_account_key(connection, account, tenant)
    Output(as_json=as_json).emit({"id": key.partition(".")[0], "key": key}, key)
    return ExitCode.DONE


@key_app.command("list")
def list_keys(config: ConfigOption = None, as_json: JsonOption = False) -> ExitCode:
    """List key IDs with their tenants, scopes and accounts."""
    with _connect(config) as connection:
        found = keys.list_keys(connection)
    rows = [(key.id, key.tenant, key.scopes, key.created_at, key.revoked_at, key.account) for key in found]
    names = ("id", "tenant", "scopes", "created", "revoked", "account")
    Output(as_json=as_json).emit({"keys": [dict(zip(names, row, strict=True)) for row in rows]}, Table(names, rows))
    return ExitCode.DONE


@key_app.command("revoke")
def revoke(
    key_id: Annotated[str, typer.Argument(metavar="ID", help="The part of the key before the dot.")],
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Revoke a key, effective from the next request."""
    with _connect(config) as connection:
        keys.revoke_key(connection, key_id)
    Output(as_json=as_json).emit({"revoked": key_id}, "revoked")
    return ExitCode.DONE


def _connect(config: Path | None) -> Connection[Any]:
    return connect(load_settings(config).process_dsn(process_of(Kind.DRIVE, "billing")))
