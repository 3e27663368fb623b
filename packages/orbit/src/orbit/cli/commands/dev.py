"""`orbit dev`: a local server with its own PostgreSQL and a token."""

import asyncio
import shlex
import tempfile
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path
from typing import Annotated

import typer

from orbit.access.development import prepare
from orbit.access.token import digest_of
from orbit.cli.commands.console import PORT
from orbit.cli.databases import changed
from orbit.cli.exit_codes import ExitCode
from orbit.cli.options import (
    JsonOption,
)
from orbit.store import migrations
from seapost import console as shell
from seapost import internal
from seapost.database import EmbeddedServer
from seapost.errors import InvalidSetting
from seapost.internal import Output, adopt_library_logs, is_reachable, logging, require_extras
from seapost.runtime.signals import interruptible, stop_signals


def dev(
    queue: Annotated[
        list[str] | None, typer.Option("--queue", metavar="Q", help="Queue name; repeatable. Default: default.")
    ] = None,
    port: Annotated[
        int, typer.Option("--port", min=0, max=65_535, help="Port to listen on; 0 selects a free port.")
    ] = 8080,
    directory: Annotated[
        Path, typer.Option("--directory", file_okay=False, help="Where the database and token are kept.")
    ] = Path(".orbit"),
    as_json: JsonOption = False,
    console_port: Annotated[
        int, typer.Option("--console-port", min=0, max=65_535, help="Port of the web console; if taken, a free one.")
    ] = PORT,
    allow_actions: internal.ActionsOption = False,
    allow_payloads: internal.PayloadsOption = False,
) -> ExitCode:
    """Run a development server and the web console on an embedded PostgreSQL, and print a token.

    Creates the namespace and application `dev` and the queues. The token allows every action on every queue. Data and
    token survive a restart. Listens on 127.0.0.1 and ignores ORBIT_DATABASE_URL. Stop it with Ctrl-C.
    """
    require_extras("`orbit dev`", "server", "embedded")
    logging.configure("warning")
    adopt_library_logs()
    if not directory.exists():
        directory.mkdir(parents=True)
        (directory / ".gitignore").write_text("*\n", encoding="utf-8")
    data, file = directory / "postgres", directory / "token"
    saved = file.read_text(encoding="utf-8-sig", errors="replace").strip() if file.exists() else ""
    if saved and digest_of(saved) is None:
        raise InvalidSetting(
            f"--directory: {file} holds something other than an Orbit token; choose another directory."
        )
    if not data.exists() and not is_reachable(directory):
        data.unlink(missing_ok=True)  # a link to a temporary directory that was cleaned up
        data.symlink_to(tempfile.mkdtemp(prefix="orbit-dev-"))  # under root, PostgreSQL runs as another user
    with interruptible(), EmbeddedServer(data.resolve()) as postgres:
        dsn = postgres.dsn()
        migrations.up(dsn)
        file.touch(mode=0o600)
        token = asyncio.run(changed(dsn, lambda database: prepare(database, queue or ["default"], saved)))
        file.write_text(token, encoding="utf-8")
        output = Output(as_json=as_json)
        with _console(dsn, console_port, output, actions=allow_actions, payloads=allow_payloads) as link:
            asyncio.run(_serve(dsn, port, token, link, output))
    return ExitCode.DONE


def _console(
    dsn: str, port: int, output: Output, *, actions: bool, payloads: bool
) -> AbstractContextManager[str | None]:
    try:
        internal.require_extra()
    except InvalidSetting as missing:
        output.note(str(missing))
        return nullcontext()
    from orbit.console import create_console  # noqa: PLC0415 - needs the extra `console`

    role = "orbit_operator" if actions or payloads else "orbit_auditor"
    app = create_console(dsn, access=shell.Access(actions=actions, payloads=payloads), role=role)
    return internal.serving_in_background(app, port=port)


async def _serve(dsn: str, port: int, token: str, link: str | None, output: Output) -> None:
    from orbit.server.run import OrbitServer, ServerSettings  # noqa: PLC0415 - needs the extra `server`

    server = OrbitServer(ServerSettings(dsn=dsn, port=port, role="orbit_server"))
    with stop_signals() as orders:
        orders.passed_to(server.stop)
        async with asyncio.TaskGroup() as group:
            group.create_task(server.run())
            await server.started.wait()
            values = {"url": server.address, "token": token, "database_url": dsn}
            exports = [f"export ORBIT_{name.upper()}={shlex.quote(text)}" for name, text in values.items()]
            output.emit({**values, "console_url": link}, *exports, *([f"# Console: {link}"] if link else []))
            output.note("Orbit is ready. Press Ctrl-C to stop.")
