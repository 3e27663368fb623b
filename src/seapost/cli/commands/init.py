"""`seapost init`: creates the schema, a settings file and a key pair. Idempotent."""

import os
import shutil
from collections.abc import Generator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, Final

import typer
from psycopg import conninfo

from seapost.database import installer
from seapost.database.embedded import EmbeddedServer
from seapost.database.installer import GuardLevel
from seapost.database.pool import SECRET_PARAMETERS, check_dsn
from seapost.model.errors import InvalidSetting
from seapost.model.extras import require_extras
from seapost.runtime.cli.exit_codes import ExitCode
from seapost.runtime.cli.options import JsonOption
from seapost.runtime.cli.output import Output, Table, to_json, write_stdout
from seapost.runtime.databases import database_name, direct_dsn_of, dsn_of
from seapost.runtime.settings import DEFAULT_FILE, load_settings

PRIVATE_KEY: Final = ".seapost/workload-private.pem"
PUBLIC_KEY: Final = ".seapost/workload-public.pem"
DATA_FOLDER: Final = ".seapost/postgres"


@dataclass(frozen=True, slots=True)
class Done:
    """The result of one step of `init`."""

    what: str
    result: str


def init(
    dsn: Annotated[
        str | None, typer.Option("--dsn", metavar="DSN", help="Outbox database; by default an embedded server.")
    ] = None,
    consumer_dsn: Annotated[
        str | None,
        typer.Option("--consumer-dsn", metavar="DSN", help="Consumer database to set up as well."),
    ] = None,
    embedded: Annotated[
        Path,
        typer.Option("--embedded", metavar="DIR", help="Data directory of the embedded server, used without --dsn."),
    ] = Path(DATA_FOLDER),
    file: Annotated[Path, typer.Option("--config", metavar="FILE", help="Settings file to write.")] = DEFAULT_FILE,
    guards: Annotated[
        GuardLevel | None,
        typer.Option("--guards", help="Integrity checks: lean (the default) or strict (adds foreign keys)."),
    ] = None,
    as_json: JsonOption = False,
    keys_only: Annotated[
        bool, typer.Option("--keys", help="Only print a new key pair as environment variables; change nothing.")
    ] = False,
) -> ExitCode:
    """Set up the database schema, a settings file and a key pair for signing requests.

    Existing files are kept, and their database settings are used. Without --dsn, an embedded PostgreSQL server
    (seapost's `embedded` extra) hosts the outbox and the first consumer in one data directory.
    """
    output = Output(as_json=as_json)
    folder = file.absolute().parent
    require_extras("`seapost init` creates a key pair, which", "remote")
    from seapost.runtime import keys  # noqa: PLC0415 - cryptography is slow to load, and other commands need none

    if keys_only:
        if dsn or consumer_dsn or guards:
            raise InvalidSetting("--keys: sets up no database, so it must not be combined with their options.")
        pair = dict(zip(("SEAPOST_WORKLOAD_PRIVATE_KEY", "SEAPOST_RECEIVER_PUBLIC_KEYS"), keys.new_pair(), strict=True))
        write_stdout(f"{to_json(pair)}\n" if as_json else "".join(f"{name}={key}\n" for name, key in pair.items()))
        return ExitCode.DONE
    with _removed_on_failure(
        file, folder / PRIVATE_KEY, folder / PUBLIC_KEY, folder / ".seapost/.gitignore", data=embedded
    ):
        written = keys.ensure_pair(folder / PRIVATE_KEY, folder / PUBLIC_KEY)
        done = [
            *(Done(name, "written" if folder / name in written else "kept") for name in (PRIVATE_KEY, PUBLIC_KEY)),
            _settings_file(file, dsn, consumer_dsn, embedded),
        ]
        settings = load_settings(file=file, flags={("database", "dsn"): dsn, ("consumer", "dsn"): consumer_dsn})
        addresses = {"database": (direct_dsn_of if dsn is None else dsn_of)(settings.database)}
        if consumer_dsn is not None or not settings.is_one_database:
            addresses["consumer"] = (direct_dsn_of if consumer_dsn is None else dsn_of)(settings.consumer, "consumer")
            installer.migrate(addresses["consumer"], guards=guards, dry_run=True)  # fail before the outbox changes
        databases = {section: database_name(address) for section, address in addresses.items()}
        for section, address in addresses.items():
            with output.progress(f"preparing [{section}]"):
                report = installer.migrate(address, guards=guards)
            done.append(Done(f"[{section}] {databases[section]}", "migrated" if report.changed else "current"))
    output.emit(
        {
            "databases": databases,
            "config": file.absolute(),
            "steps": [{"what": d.what, "result": d.result} for d in done],
        },
        Table(("item", "result"), [(one.what, one.result) for one in done]),
    )
    return ExitCode.DONE


@contextmanager
def _removed_on_failure(*files: Path, data: Path) -> Generator[None]:
    """If the block fails, remove those of the files, the data directory and their parents that it created."""
    paths = [path.absolute() for path in (*files, data)]
    new = {step for path in paths for step in (path, *path.parents) if not os.path.lexists(step)}
    try:
        yield
    except BaseException:
        if data.absolute() in new:
            if (server := EmbeddedServer(data)).process_id is not None:
                server.start()  # attaches to it
                server.stop()
            shutil.rmtree(data, ignore_errors=True)
        for path in sorted(new, reverse=True):
            with suppress(OSError):
                (path.rmdir if path.is_dir() else path.unlink)()
        raise


def _settings_file(file: Path, dsn: str | None, consumer_dsn: str | None, embedded: Path) -> Done:
    if file.exists():
        return Done(str(file), "kept")
    file.absolute().parent.mkdir(parents=True, exist_ok=True)
    text = starter_file(
        _database_lines(dsn, "SEAPOST_DATABASE_DSN", embedded, "outbox", file.absolute().parent),
        None
        if (dsn is not None or "SEAPOST_DATABASE_DSN" in os.environ) and consumer_dsn is None
        else _database_lines(consumer_dsn, "SEAPOST_CONSUMER_DSN", embedded, "consumer", file.absolute().parent),
    )
    with file.open("x", encoding="utf-8") as stream:
        stream.write(text)
    return Done(str(file), "written")


def _database_lines(dsn: str | None, variable: str, embedded: Path, name: str, folder: Path) -> str:
    """The settings lines that locate a database. A password is never written to the file."""
    if dsn is None and os.environ.get(variable) and embedded == Path(DATA_FOLDER):
        return f"# The connection string comes from {variable}, or from Django's DATABASES.\n"
    if dsn is None:
        path = embedded.absolute()
        shown = path.relative_to(folder) if path.is_relative_to(folder) else path
        return f"embedded = {_quoted(str(shown))}\nname = {_quoted(name)}\n"
    parameters: Mapping[str, object] = conninfo.conninfo_to_dict(check_dsn(dsn))
    public = {key: value for key, value in parameters.items() if key not in SECRET_PARAMETERS}
    lines = f"dsn = {_quoted(conninfo.make_conninfo('', **public))}\n"  # pyright: ignore[reportArgumentType]
    if public != dict(parameters):
        lines = f"# The password is not stored here. Set PGPASSWORD, or put the full DSN in {variable}.\n" + lines
    return lines


def _quoted(text: str) -> str:
    """A TOML basic string."""
    escaped = "".join(
        f"\\{character}"
        if character in {'"', "\\"}
        else character
        if character.isprintable()
        else f"\\u{ord(character):04x}"
        for character in text
    )
    return f'"{escaped}"'


def starter_file(database: str, consumer: str | None) -> str:
    """The initial settings file, with the required settings and the most commonly changed ones."""
    consumer_section = (
        f"\n# The consumer's database, which holds its receipts and its handlers' tables.\n[consumer]\n{consumer}"
    )
    return f"""\
# Seapost settings. Flags and SEAPOST_* variables override this file. See the settings reference for all keys.

# The producer's database, which holds the outbox.
[database]
{database}{consumer_section if consumer is not None else ""}
# The key with which the dispatcher signs its requests to consumers.
[workload]
private_key_file = "{PRIVATE_KEY}"

# The endpoint of `seapost serve`.
[receiver]
public_key_files = ["{PUBLIC_KEY}"]
port = 8700

# One section for each destination that `seapost dispatch` delivers to.
# [destinations.billing]
# url = "http://127.0.0.1:8700"
# allow_networks = ["127.0.0.0/8"]
# timeout_seconds = 30.0
# lease_seconds = 60.0
# batch_size = 500
"""
