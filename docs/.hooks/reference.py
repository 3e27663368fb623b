"""Generates the reference pages from the code: Python API, commands, settings, errors, metrics, SQL functions.

MkDocs calls `on_pre_build`; `python docs/.hooks/reference.py` does the same without MkDocs. The pages are committed so
that they can be read in the repository, and a test fails when they are stale.
"""

import inspect
import os
import re
import tomllib
from collections.abc import Callable, Iterator, Mapping, Sequence
from enum import Enum
from pathlib import Path
from typing import Any, Final

from python_api import REQUIREMENTS, python_api
from typer.main import get_command

from oceanway.cli import exit_codes as oceanway_exit_codes
from oceanway.cli import main as oceanway_main
from orbit.cli import exit_codes as orbit_exit_codes
from orbit.cli import main as orbit_main
from seapost.cli.main import program
from seapost.model import errors
from seapost.model.errors import SeapostError
from seapost.model.outcome import NON_RETRYABLE_CODES, RETRYABLE_CODES, UNCOUNTED_CODES, ErrorCode
from seapost.runtime.cli.exit_codes import MEANINGS
from seapost.runtime.cli.failures import failure_of
from seapost.runtime.settings import known_fields
from seapost.runtime.settings.layers import MANY, SettingField
from seapost.server.problems import TITLES
from seapost.telemetry import catalog
from seapost.telemetry.catalog import Metric
from seapost.telemetry.log_events import LogEvent

Parsed = Any
"""A command or parameter of typer's parser, whose classes are private."""

ROOT: Final = Path(__file__).resolve().parents[2]
PAGES: Final = ROOT / "docs" / "reference"
SQL: Final = ROOT / "src" / "seapost" / "sql"
NOTICE: Final = "<!-- Written by docs/.hooks/reference.py from the code; do not edit. -->"

DESCRIPTIONS: Final = tomllib.loads(Path(__file__).with_name("descriptions.toml").read_text(encoding="utf-8"))
OUTPUT: Final = (
    "Every command takes `--help` and `--json`. With `--json`, standard output holds one JSON document. "
    "Logs, progress and errors go to standard error."
)


def pages() -> dict[str, str]:
    """The pages by path, relative to `docs/reference`."""
    writers: dict[str, Callable[[], Iterator[str]]] = {
        "python.md": python_api,
        "cli.md": _cli,
        "oceanway-cli.md": _oceanway_cli,
        "../orbit/cli.md": _orbit_cli,
        "settings.md": _settings,
        "errors.md": _errors,
        "metrics.md": _metrics,
        "sql-functions.md": _sql_functions,
    }
    return {name: "\n".join([NOTICE, "", *writer()]).rstrip() + "\n" for name, writer in writers.items()}


def on_pre_build(**_: object) -> None:
    """Write only the pages that changed, because `mkdocs serve` rebuilds after every write.

    In CI a stale page is an error, because a rewritten one would pass the test that looks for it.
    """
    for name, text in pages().items():
        path = PAGES / name
        if not path.is_file() or path.read_text(encoding="utf-8") != text:
            if os.environ.get("CI"):
                raise SystemExit(f"{path.resolve().relative_to(ROOT)} is stale; run `make generate` and commit it")
            path.write_text(text, encoding="utf-8")


# Commands -----------------------------------------------------------------------------------------------


def _cli() -> Iterator[str]:
    note = "See [settings](settings.md) for configuration. No command prints a secret."
    return _program("seapost", get_command(program()), MEANINGS, note)


def _oceanway_cli() -> Iterator[str]:
    note = "`OCEANWAY_…` variables override the TOML file. No command prints a secret; grants go to a private file."
    return _program("oceanway", get_command(oceanway_main.app), oceanway_exit_codes.MEANINGS, note)


def _orbit_cli() -> Iterator[str]:
    note = "The database comes from `--dsn` or `ORBIT_DATABASE_URL`. A token is printed once, when it is created."
    return _program("orbit", get_command(orbit_main.app), orbit_exit_codes.MEANINGS, note)


def _program(name: str, root: Parsed, meanings: Mapping[Any, str], note: str) -> Iterator[str]:
    """Every command of a program, then its exit codes."""
    yield f"# The {name} command"
    yield ""
    yield f"{OUTPUT} {note}"
    for path, command in _commands(root, ()):
        yield from _command((name, *path), command)
    yield ""
    yield "## Exit codes"
    yield ""
    yield from _table(
        ("Code", "Name", "Meaning"), [(str(int(code)), code.name.lower(), text) for code, text in meanings.items()]
    )


def _commands(group: Parsed, path: tuple[str, ...]) -> Iterator[tuple[tuple[str, ...], Parsed]]:
    for name, command in group.commands.items():
        if hasattr(command, "commands"):
            yield from _commands(command, (*path, name))
        else:
            yield (*path, name), command


def _command(path: tuple[str, ...], command: Parsed) -> Iterator[str]:
    arguments = [parameter for parameter in command.params if parameter.param_type_name == "argument"]
    options = [parameter for parameter in command.params if parameter.param_type_name == "option"]
    line = " ".join([*path, "[OPTIONS]", *(_argument(parameter) for parameter in arguments)])
    yield ""
    yield f"## {' '.join(path)}"
    yield ""
    yield f"```text\n{line}\n```"
    yield ""
    for paragraph in inspect.cleandoc(command.help).split("\n\n"):
        yield " ".join(paragraph.split())
        yield ""
    rows = [(f"`{_argument(parameter)}`", _plain(parameter.help)) for parameter in arguments]
    rows += [(_option(parameter), _described(parameter)) for parameter in options if parameter.name != "help"]
    yield from _table(("Argument or option", "Meaning"), rows)


def _argument(parameter: Parsed) -> str:
    name = parameter.metavar or parameter.name.upper()
    return name if parameter.required or name.startswith("[") else f"[{name}]"


def _option(parameter: Parsed) -> str:
    names = ", ".join([*parameter.opts, *parameter.secondary_opts])
    kind = parameter.type_descriptor.annotation
    if parameter.is_flag:
        return f"`{names}`"
    if parameter.metavar:
        value = parameter.metavar
    elif isinstance(kind, type) and issubclass(kind, Enum):
        value = "|".join(str(one.value) for one in kind)
    else:
        value = {"int": "NUMBER", "float": "NUMBER"}.get(getattr(kind, "__name__", ""), "TEXT")
    return f"`{names} {value}`"


def _described(parameter: Parsed) -> str:
    text = _plain(parameter.help)
    default = parameter.default
    if default is None or default is False or default == "" or parameter.is_flag:
        return text
    shown = default.value if isinstance(default, Enum) else f"{default:g}" if isinstance(default, float) else default
    return f"{text} Default: `{shown}`."


def _plain(text: str | None) -> str:
    return (text or "").replace("\\[", "[")


# Settings -----------------------------------------------------------------------------------------------


def _settings() -> Iterator[str]:
    yield "# Settings"
    yield ""
    yield (
        "Flags override environment variables, which override the TOML file (`--config`, `SEAPOST_CONFIG` or "
        "`seapost.toml`). Settings are validated at startup; errors name the setting, rule and source, never the "
        "value. Durations are in seconds, and paths are relative to the file. In variables, lists are comma-separated "
        "and `<NAME>` is the destination in upper case, with `_` for punctuation. Keywords such as `info` may be in "
        "any case. An empty variable for a number, boolean, keyword or DSN counts as unset."
    )
    yield from ("", "## For a single service", "", "A service with one database rarely needs more than these ten.", "")
    by_name = {_dotted(field): field for field in known_fields()}
    yield from _table(
        ("Setting", "Default", "Set it to"),
        [(f"`{name}`", _default(by_name[name]), text) for name, text in DESCRIPTIONS["first"].items()],
    )
    sections: dict[str, list[SettingField]] = {}
    for field in known_fields():
        sections.setdefault(field.key_path[0], []).append(field)
    for section, fields in sections.items():
        yield ""
        yield f"## [{section}.NAME]" if MANY in fields[0].key_path else f"## [{section}]"
        yield ""
        yield DESCRIPTIONS["sections"][section]
        yield ""
        yield from _table(("Setting and variable", "Default", "Type and meaning"), [_setting(one) for one in fields])


def _dotted(field: SettingField) -> str:
    return ".".join("NAME" if part == MANY else part for part in field.key_path)


def _default(field: SettingField) -> str:
    return "unset" if not field.default or _dotted(field) in DESCRIPTIONS["unset"] else f"`{field.default}`"


def _setting(field: SettingField) -> tuple[str, ...]:
    meaning = field.description[:1].upper() + field.description[1:]
    meaning = meaning.replace("None is", "the default is").replace("None:", "if omitted:")
    if meaning and not meaning.endswith("."):
        meaning += "."
    if note := DESCRIPTIONS["unset"].get(_dotted(field)):
        meaning += " " + note.format(field.default)
    name = f"`{field.key_path[-1]}`<br><small>`{field.variable}`</small>"
    return (name, _default(field), f"*{field.kind[0].upper()}{field.kind[1:]}.* {meaning}")


# Errors -------------------------------------------------------------------------------------------------


def _errors() -> Iterator[str]:
    yield "# Errors"
    yield ""
    yield (
        "These exceptions are in `seapost.model.errors` and derive from `SeapostError`. The SQL functions raise the "
        "listed SQLSTATE to any client. A command that fails with the error returns the listed exit code."
    )
    yield ""
    rows = [
        (
            " or ".join(f"`{name}`" for name, member in reversed(vars(errors).items()) if member is error),
            f"`{error.sqlstate}`" if error.sqlstate else "",
            str(int(failure_of(_instance(error)).code)),
            _summary(error),
        )
        for error in _error_classes()
    ]
    yield from _table(("Error", "SQLSTATE", "Exit code", "Meaning"), rows)
    yield ""
    yield "## Delivery error codes"
    yield ""
    yield (
        "Every failed attempt ends with one of these codes. Retryable codes schedule another attempt; non-retryable "
        "codes quarantine the delivery. See also [HTTP statuses](http.md#http-statuses)."
    )
    yield ""
    rows = [
        (
            f"`{code}`",
            "retryable" if code in RETRYABLE_CODES else "non-retryable" if code in NON_RETRYABLE_CODES else "internal",
            "" if code not in RETRYABLE_CODES else "no" if code in UNCOUNTED_CODES else "yes",
            DESCRIPTIONS["codes"][code],
        )
        for code in ErrorCode
    ]
    yield from _table(("Code", "Kind", "Counts towards `max_attempts`", "Meaning"), rows)
    yield ""
    yield "## Receiver problem types"
    yield ""
    yield "Problem details (RFC 9457) of `seapost serve`; the type is `urn:seapost:problem:` and the name."
    yield ""
    yield from _table(("Name", "Title"), [(f"`{name}`", title) for name, title in TITLES.items()])


def _error_classes() -> list[type[SeapostError]]:
    """Every error of the kernel's own module, in the order in which it is written."""
    return [
        member
        for name, member in vars(errors).items()
        if isinstance(member, type)
        and issubclass(member, SeapostError)
        and member is not SeapostError
        and name == member.__name__
    ]


def _instance(error: type[SeapostError]) -> SeapostError:
    return error(_summary(error))


def _summary(error: type[SeapostError]) -> str:
    return (error.__doc__ or "").strip().splitlines()[0]


# Metrics and logs -----------------------------------------------------------------------------------------


def _metrics() -> Iterator[str]:
    yield "# Metrics and log events"
    yield ""
    yield (
        "`seapost dispatch --monitor-port` and `seapost serve` expose `/metrics` in the Prometheus text format. Labels "
        "never identify a tenant, user, event, trace or attempt. Released metric names keep their meaning."
    )
    yield ""
    found = [value for value in vars(catalog).values() if isinstance(value, Metric)]
    rows = [
        (f"`{one.name}`", str(one.kind), ", ".join(f"`{label}`" for label in one.labels), one.help) for one in found
    ]
    yield from _table(("Metric", "Kind", "Labels", "Meaning"), rows)
    yield ""
    yield "## Log events"
    yield ""
    yield (
        "Logs are JSON Lines on standard error, without payloads or tokens. Messages of application exceptions appear "
        "only at level `debug` or with `log.error_details`. The `event` field is one of:"
    )
    yield ""
    yield from (f"- `{event}`" for event in LogEvent)


# SQL ------------------------------------------------------------------------------------------------------


_SIGNATURE: Final = re.compile(
    r"^create or replace function (?P<name>seapost\.\w+)\s*\((?P<arguments>.*?)\)\s*\n?returns (?P<returns>.+?)\n"
    r"(?=language|set |as |immutable|stable|strict|security|parallel)",
    re.MULTILINE | re.DOTALL,
)


def _sql_functions() -> Iterator[str]:
    yield "# SQL functions and views"
    yield ""
    yield (
        "Any client with `EXECUTE` privilege can call these functions. Errors are SQLSTATEs of class `SP`; see "
        "[errors](errors.md). The schema's other functions are internal: any release may change or remove them."
    )
    paths = {f"{path.parent.name}_{path.stem}": path for path in (SQL / "functions").glob("*/*.sql")}
    for name in DESCRIPTIONS["sql"]["described"]:
        text = paths[name].read_text(encoding="utf-8")
        match = _SIGNATURE.search(text)
        if match is None:
            raise ValueError(f"{name} has no signature that this page can read")
        arguments = " ".join(match["arguments"].split())
        returns = " ".join(match["returns"].split()).replace("( ", "(").replace(" )", ")")
        yield from ("", f"## {name}", "", f"```sql\n{match['name']}({arguments})\nreturns {returns}\n```", "")
        yield from _header(text)
    yield ""
    yield "## Views"
    for path in sorted((SQL / "views").glob("*.sql")):
        yield ""
        yield f"### seapost.{path.stem}"
        yield ""
        yield from _header(path.read_text(encoding="utf-8"))


def _header(text: str) -> Iterator[str]:
    """The opening comment of a file: a paragraph, then one for each of its keywords."""
    comment: list[str] = []
    for line in text.splitlines():
        if not line.startswith("--"):
            break
        comment.append(line.removeprefix("--").strip())
    parts = re.split(r" (?=(?:Locks|Errors): )", REQUIREMENTS.sub("", " ".join(comment)))
    for part in parts:
        keyword, colon, rest = part.partition(": ")
        if colon and keyword in {"Purpose", "Locks", "Errors"}:
            sentence = rest[:1].upper() + rest[1:]
            yield sentence if keyword == "Purpose" else f"**{keyword}:** {rest}"
        else:
            yield part
        yield ""


def _table(columns: Sequence[str], rows: Sequence[Sequence[str]]) -> Iterator[str]:
    yield "| " + " | ".join(columns) + " |"
    yield "|" + "---|" * len(columns)
    for row in rows:
        yield "| " + " | ".join(_cell(text) for text in row) + " |"


def _cell(text: str) -> str:
    """Escape bars and HTML tags for a table cell. Tags in code spans need no escaping."""
    escaped = text.replace("|", "\\|")
    return escaped if "`" in text else escaped.replace("<", "&lt;")


if __name__ == "__main__":
    on_pre_build()
