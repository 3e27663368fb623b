"""`seapost migrate`: upgrades a database to this release. Idempotent."""

from __future__ import annotations

from typing import Annotated

import typer

from seapost.database.installer import GuardLevel, OnDirty, RoleMode
from seapost.runtime import migration
from seapost.runtime.cli.exit_codes import ExitCode
from seapost.runtime.cli.options import ConfigOption, ConsumerOption, DsnOption, JsonOption
from seapost.runtime.cli.output import Output
from seapost.runtime.databases import database_name, direct_dsn_of
from seapost.runtime.settings import load_settings

DryRunOption = Annotated[bool, typer.Option("--dry-run", help="Show the SQL and its locks without running it.")]
PostOption = Annotated[
    bool,
    typer.Option("--post", help="Also drop objects that only the previous release needs. Stop its processes first."),
]
GuardsOption = Annotated[
    GuardLevel | None,
    typer.Option("--guards", help="Integrity checks: lean (default in a new database) or strict (adds foreign keys)."),
]
OnDirtyOption = Annotated[
    OnDirty,
    typer.Option(
        "--on-dirty", help="How to treat a partially applied migration: fail, rerun it or mark it as applied."
    ),
]
RolesOption = Annotated[
    RoleMode | None,
    typer.Option("--roles", help="Install with, or convert to, separate roles or a single role that owns everything."),
]


def migrate(
    dry_run: DryRunOption = False,
    post: PostOption = False,
    guards: GuardsOption = None,
    on_dirty: OnDirtyOption = OnDirty.REFUSE,
    lock_timeout: Annotated[
        float, typer.Option("--lock-timeout", min=0.1, max=3600, help="Seconds to wait for each lock.")
    ] = 5.0,
    consumer: ConsumerOption = False,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
    roles: RolesOption = None,
) -> ExitCode:
    """Create or upgrade the schema: roles, migrations, functions, views, privileges.

    A user that can neither create nor assume seapost_owner installs in single-role mode. Also repairs owners and
    privileges after a restore that left them out.
    """
    output = Output(as_json=as_json)
    section = "consumer" if consumer else "database"
    settings = load_settings(file=config, flags={(section, "dsn"): dsn, (section, "direct_dsn"): dsn})
    address = direct_dsn_of(settings.consumer if consumer else settings.database, section)
    with output.progress("comparing the schema" if dry_run else "migrating"):
        report = migration.migrate(
            settings=settings,
            consumer=consumer,
            dry_run=dry_run,
            post=post,
            guards=guards,
            on_dirty=on_dirty,
            lock_timeout_seconds=lock_timeout,
            roles=roles,
        )
    output.emit({"database": database_name(address), **report.to_json()}, report.to_text())
    return ExitCode.DONE
