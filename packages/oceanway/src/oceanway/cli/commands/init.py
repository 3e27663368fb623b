"""`oceanway init`: creates five databases, their roles, the active release and a key for each workload."""

from dataclasses import dataclass
from pathlib import Path
from typing import Annotated

import typer

from oceanway.cli.exit_codes import ExitCode
from oceanway.cli.options import ConfigOption, JsonOption
from seapost.internal import Output, Table


@dataclass(frozen=True, slots=True)
class Step:
    """The result of one step of `init`."""

    what: str
    result: str


def init(
    server: Annotated[
        str | None,
        typer.Option(
            "--server",
            metavar="DSN",
            help=(
                "Superuser connection string of the server on which to create the databases. Put the password in "
                "PGPASSWORD."
            ),
        ),
    ] = None,
    prefix: Annotated[
        str, typer.Option("--prefix", metavar="NAME", help="Name prefix for the created databases.")
    ] = "oceanway",
    config: ConfigOption = None,
    as_json: JsonOption = False,
    grant_keys: Annotated[
        list[Path] | None,
        typer.Option("--grant-key", metavar="FILE", help="Another public key (PEM) to trust for grants; repeatable."),
    ] = None,
    post: Annotated[
        bool, typer.Option("--post", help="Drop what only earlier releases need, even if clients are connected.")
    ] = False,
) -> ExitCode:
    """Set up the five databases, login roles and signing keys.

    With --server, creates missing databases and writes a settings file if none exists. Otherwise uses the connection
    strings in the settings file, whose users must be able to create roles. Safe to repeat.
    """
    from oceanway.installation.settings import DEFAULT_FILE  # noqa: PLC0415 - as above
    from oceanway.runtime import installing  # noqa: PLC0415 - needs every schema, for this command alone

    file = (config or Path(DEFAULT_FILE)).absolute()
    output = Output(as_json=as_json)
    with output.progress("preparing the databases"):
        results = installing.prepare(file, server=server, prefix=prefix, grant_keys=grant_keys or (), post=post)
        steps = [Step(what, result) for what, result in results]
    document = {"config": str(file), "steps": [{"what": one.what, "result": one.result} for one in steps]}
    output.emit(document, Table(("object", "result"), [(one.what, one.result) for one in steps]))
    return ExitCode.DONE
