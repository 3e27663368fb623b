"""The entry point that `seapost`, `orbit` and `oceanway` share: runs one command and maps its end to an exit code.

A failure prints one line and no traceback; with `--json` it also prints one document (F85).
"""

from __future__ import annotations

import os
import pkgutil
import sys
import traceback
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Annotated, Any, Final, NoReturn

import typer
from typer.main import get_command

from seapost.model.extras import NOT_ON_WINDOWS
from seapost.runtime.cli.output import StdoutClosed, to_json, write_stderr, write_stdout
from seapost.telemetry.version import release

if TYPE_CHECKING:
    from seapost.runtime.cli.failures import CommandFailure

DONE: Final = 0
FAILED: Final = 1
INTERRUPTED: Final = 130
"""The three exit codes that mean the same in every program."""


def new_program(name: str, summary: str, epilog: str) -> typer.Typer:
    """Return a program with `--help` and `--version`, to which the caller adds its commands."""
    if sys.platform == "win32":
        sys.exit(f"{name}: {NOT_ON_WINDOWS}")
    app = typer.Typer(
        name=name,
        help=summary,
        epilog=f"{epilog} The CLI reference lists the exit codes.",
        no_args_is_help=True,
        add_completion=False,
        rich_markup_mode="markdown",  # reflows docstring paragraphs to the terminal's width
        pretty_exceptions_enable=False,
        context_settings={"help_option_names": ["-h", "--help"]},
    )
    app.callback()(_root)
    return app


def add_commands(
    app: typer.Typer,
    package: str,
    commands: Mapping[str, str],
    arguments: Sequence[str] = (),
    *,
    panels: Mapping[str, str] | None = None,
    summaries: Mapping[str, str] | None = None,
) -> None:
    """Import and add the commands that a command line needs: its own, none for `--version`, or else all.

    Args:
        commands: each name, and its function or `typer.Typer` as `module:attribute` within `package`.
        panels: headings of the help, and their commands separated by spaces. The others are under "Advanced".
        summaries: the commands' lines in the help. With them, a command line that names no command imports none.
    """
    first = arguments[0] if arguments else ""
    headings = {name: heading for heading, names in (panels or {}).items() for name in names.split()}
    for name in [first] if first in commands else [] if first == "--version" else commands:
        panel = headings.get(name, "Advanced") if panels else None
        if summaries and arguments and commands.keys().isdisjoint(arguments):
            app.command(name, help=summaries[name], rich_help_panel=panel)(lambda: None)
            continue
        found = pkgutil.resolve_name(f"{package}.{commands[name]}")
        if isinstance(found, typer.Typer):
            app.add_typer(found, name=name, rich_help_panel=panel)
        else:
            app.command(name, rich_help_panel=panel)(found)


def _without_flag_types(command: Any, parent: typer.Context | None = None) -> Any:  # noqa: ANN401 - private classes
    """Typer's help prints `<bool>` after a flag, as if it took a value."""
    context = typer.Context(command, parent, **command.context_settings)
    for parameter in command.get_params(context):
        if getattr(parameter, "is_flag", False):
            parameter.metavar = ""
    for subcommand in getattr(command, "commands", {}).values():
        _without_flag_types(subcommand, context)
    return command


def _version(context: typer.Context, asked: bool) -> None:
    if asked:
        write_stdout(f"{context.command.name} {release()}\n")
        raise typer.Exit


def _root(
    version: Annotated[
        bool, typer.Option("--version", callback=_version, is_eager=True, help="Show the version and exit.")
    ] = False,
) -> None:
    pass


def run_program(
    app: typer.Typer, name: str, arguments: Sequence[str], failure_of: Callable[[BaseException], CommandFailure]
) -> int:
    """Run one command line; return its exit code and raise nothing.

    Args:
        app: the commands.
        name: the program's name, which prefixes each line on standard error.
        arguments: the command line without the program.
        failure_of: maps an exception to its message and exit code.
    """
    if sys.stderr and sys.stderr.isatty():  # the servers and workers configure their own logs
        from seapost.telemetry.logging import use_terminal  # noqa: PLC0415 - scripts need not wait for it

        use_terminal()
    try:
        answer = _without_flag_types(get_command(app)).main(args=list(arguments), prog_name=name, standalone_mode=False)
        write_stdout("")
    except StdoutClosed:
        _silence_stdout()
        return DONE
    except SystemExit as exit_:
        if isinstance(exit_.__context__, BrokenPipeError):  # the help text was written to a closed pipe
            _silence_stdout()
            return DONE
        return DONE if exit_.code in {None, 0} else FAILED
    except KeyboardInterrupt, typer.Abort:
        write_stderr(f"{name}: interrupted")
        return INTERRUPTED
    except BaseException as error:  # noqa: BLE001 - report every failure without a traceback
        return _report(name, error, failure_of(error), as_json="--json" in arguments)
    if answer == INTERRUPTED:
        write_stderr(f"{name}: interrupted")
    return int(answer) if isinstance(answer, int) else DONE


def leave(code: int) -> NoReturn:
    """Exit the process. A failure to flush standard output at shutdown does not replace a non-zero code."""
    if code != DONE:
        _silence_stdout()
    sys.exit(code)


def _report(name: str, error: BaseException, failure: CommandFailure, *, as_json: bool) -> int:
    from seapost.runtime.cli.failures import debugging  # noqa: PLC0415 - loads psycopg

    if debugging():
        traceback.print_exception(error)
    write_stderr(f"{name}: {failure.message}")
    if as_json:
        with suppress(Exception):  # the exit code reports the failure even if this output is lost
            write_stdout(to_json(failure.to_json()) + "\n")
    return int(failure.code)


def _silence_stdout() -> None:
    """Redirect standard output to the null device, so that the interpreter's final flush cannot fail."""
    with suppress(OSError, ValueError):
        os.dup2(os.open(os.devnull, os.O_WRONLY), 1)
