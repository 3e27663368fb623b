"""The program itself: usage, exit codes, closed pipes, full disks, and the commands that must not exist."""

import json
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from typer.main import get_command

from seapost.cli import main
from seapost.cli.main import program
from seapost.runtime.cli.exit_codes import ExitCode
from tests.kit.commands import PROGRAM, environment, finished, seapost

NOWHERE = "postgresql://app:tr0ub4dor@127.0.0.1:1/orders"


Parsed = Any
"""Commands as typer's parser, whose classes are private, holds them."""


def _commands(group: Parsed, path: tuple[str, ...] = ()) -> Iterator[tuple[str, Parsed]]:
    for name, command in group.commands.items():
        if hasattr(command, "commands"):
            yield from _commands(command, (*path, name))
        else:
            yield " ".join((*path, name)), command


COMMANDS = dict(_commands(get_command(program())))


@pytest.fixture(autouse=True)
def nowhere(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Run in an empty folder without any setting."""
    monkeypatch.chdir(tmp_path)
    for name in list(os.environ):
        if name.startswith("SEAPOST_"):
            monkeypatch.delenv(name)


@pytest.mark.req("F85")
@pytest.mark.parametrize("name", COMMANDS)
def test_every_command_speaks_json_and_explains_itself(name: str, capsys: pytest.CaptureFixture[str]) -> None:
    """Each command has `--json` and a help text, and help ends with 0."""
    command = COMMANDS[name]
    options = {text for parameter in command.params for text in parameter.opts}
    assert "--json" in options
    assert command.help
    assert all(parameter.help for parameter in command.params if parameter.name != "help")
    assert main.run([*name.split(), "--help"]) is ExitCode.DONE
    assert "--json" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("name", "arguments", "parameter", "flags"),
    [
        ("retention apply", [], "timeout", ["--timeout", "--patience"]),
        ("retention partitions", [], "timeout", ["--timeout", "--patience"]),
        ("bootstrap run", ["app:outbox"], "set_aside_max", ["--quarantine-max", "--set-aside-max"]),
        ("projection cutover", ["app:view", "--delivery-set", "2"], "rest_max", ["--lag-max", "--rest-max"]),
    ],
)
def test_a_renamed_flag_keeps_its_alias(name, arguments, parameter, flags):
    """Both spellings set the same parameter."""
    for flag in flags:
        assert COMMANDS[name].make_context(name, [*arguments, flag, "17"]).params[parameter] == 17


@pytest.mark.req("NEG-37", "RTY-06", "SEC-18")
def test_no_command_skips_forces_or_edits() -> None:
    """There is no command and no option that would skip a delivery, force its success or edit its event."""
    forbidden = ("skip", "force", "edit", "modify", "resend", "requeue", "release", "purge", "delete", "drop")
    words = {
        word
        for name, command in COMMANDS.items()
        for text in (name, *(option for parameter in command.params for option in parameter.opts))
        if text != "--delete-after-days"  # the retention policy, which keeps every owed event
        for word in text.strip("-").replace("-", " ").split()
    } - {"release"}
    assert "quarantine acknowledge" in COMMANDS
    assert {name for name in COMMANDS if name.startswith(("quarantine", "delivery", "event"))} == {
        "quarantine list",
        "quarantine rows",
        "quarantine redeliver",
        "quarantine show",
        "quarantine acknowledge",
        "delivery list",
        "delivery show",
        "event show",
    }
    assert words.isdisjoint(forbidden)


@pytest.mark.req("F85")
@pytest.mark.parametrize(
    "arguments",
    [
        ["nonsense"],
        ["status", "--nonsense"],
        ["event", "show"],
        ["event", "show", "no-uuid"],
        ["status", "--every", "soon"],
        ["migrate", "--guards", "loose"],
        ["quarantine", "acknowledge", "no-delivery"],
        ["quarantine", "list", "--before", "yesterday"],
        ["contracts", "export"],
    ],
)
def test_a_command_line_that_cannot_be_read_ends_with_2(
    arguments: list[str], capsys: pytest.CaptureFixture[str]
) -> None:
    """Usage errors have the code 2, one line on standard error, and nothing on standard output."""
    assert main.run(arguments) is ExitCode.USAGE
    captured = capsys.readouterr()
    assert captured.out == ""
    assert captured.err.count("\n") == 1
    assert captured.err.startswith("seapost: ")


@pytest.mark.req("F85")
@pytest.mark.parametrize(
    ("arguments", "code"),
    [
        (["status"], ExitCode.SETTING),
        (["status", "--config", "absent.toml"], ExitCode.SETTING),
        (["dispatch", "--dsn", NOWHERE], ExitCode.SETTING),
        (["dispatch", "--dsn", NOWHERE, "--destination", "billing"], ExitCode.SETTING),
        (["serve", "nowhere:inbox"], ExitCode.SETTING),
        (["routes", "plan", "nowhere:application"], ExitCode.SETTING),
        (["receipt", "verify", "absent.json"], ExitCode.FAILED),
        (["migrate", "--dsn", NOWHERE], ExitCode.UNREACHABLE),
        (["status", "--dsn", NOWHERE], ExitCode.UNREACHABLE),
        (["event", "show", "0190a6a0-0000-7000-8000-000000000000", "--dsn", NOWHERE], ExitCode.UNREACHABLE),
    ],
)
def test_a_failure_has_its_code_and_one_line_in_both_forms(
    arguments: list[str], code: ExitCode, capsys: pytest.CaptureFixture[str]
) -> None:
    """Nothing that failed says 0; standard output is empty, or with --json exactly one document; no secret shows."""
    assert main.run(arguments) is code
    captured = capsys.readouterr()
    assert captured.out == ""
    assert captured.err.count("\n") == 1
    assert main.run([*arguments, "--json"]) is code
    both = capsys.readouterr()
    assert json.loads(both.out)["error"]["exitCode"] == code
    for text in (captured.err, both.err, both.out):
        assert "Traceback" not in text
        assert "tr0ub4dor" not in text


def test_an_unexpected_error_is_one_line_too(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """A mistake of ours is told with its kind; its place is shown only to who asks."""

    def broken(**_: object) -> None:
        raise ZeroDivisionError("by\nzero")

    monkeypatch.setattr("seapost.cli.commands.status.load_settings", broken)
    assert main.run(["status"]) is ExitCode.FAILED
    assert capsys.readouterr().err.startswith("seapost: Unexpected ZeroDivisionError: by zero")
    monkeypatch.setenv("SEAPOST_DEBUG", "1")
    assert main.run(["status"]) is ExitCode.FAILED
    assert "Traceback" in capsys.readouterr().err


@pytest.mark.req("F85")
@pytest.mark.parametrize("arguments", [["contracts", "verify", "--json"], ["--help"], ["--version"]])
def test_a_closed_pipe_is_no_failure(arguments: list[str], tmp_path: Path) -> None:
    """Whoever has read enough may close the pipe: nothing is said and the code is 0."""
    reading, writing = os.pipe()
    os.close(reading)
    done = subprocess.run(
        [PROGRAM, *arguments], cwd=tmp_path, env=environment(), stdout=writing, stderr=subprocess.PIPE, check=False
    )
    os.close(writing)
    assert (done.returncode, done.stderr) == (0, b"")


@pytest.mark.req("F85")
@pytest.mark.skipif(not Path("/dev/full").exists(), reason="this system has no /dev/full")
def test_a_result_that_cannot_be_written_is_a_failure(tmp_path: Path) -> None:
    """A full disk under standard output is told and has a code of its own."""
    with Path("/dev/full").open("w") as full:
        done = subprocess.run(
            [PROGRAM, "contracts", "verify"],
            cwd=tmp_path,
            env=environment(),
            stdout=full,
            stderr=subprocess.PIPE,
            check=False,
        )
    assert done.returncode == ExitCode.OUTPUT_LOST
    assert b"could not be written" in done.stderr
    assert b"Traceback" not in done.stderr


@pytest.mark.req("F85")
def test_an_interrupt_ends_with_130(tmp_path: Path) -> None:
    """Ctrl-C ends a command with 130 and one line."""
    (tmp_path / "pausing.py").write_text("import os, signal\nos.kill(os.getpid(), signal.SIGINT)\n", encoding="utf-8")
    done = seapost("routes", "plan", "pausing:application", folder=tmp_path)
    assert done.code == 128 + signal.SIGINT
    assert done.stderr == "seapost: interrupted\n"


def test_a_command_does_not_load_what_it_does_not_need(tmp_path: Path) -> None:
    """Neither another command nor what draws on a terminal: every process would pay for it at its start."""
    code = (
        "import sys; from seapost.cli.main import run; run(['migrate', '--dsn', 'nonsense']);"
        " print(*sorted(name for name in sys.modules if name.startswith(('rich.', 'seapost.cli.commands.'))))"
    )
    done = finished(Path(sys.executable), ("-c", code), folder=tmp_path, env=None)
    assert done.stdout.split() == ["seapost.cli.commands.migrate"]


@pytest.mark.parametrize("arguments", [["--help"], [], ["statsu"]])
def test_the_list_of_commands_loads_none_of_them(tmp_path: Path, arguments: list[str]) -> None:
    """Nor does a misspelt name."""
    code = (
        f"import sys; from seapost.cli.main import run; run({arguments});"
        " print([name for name in sys.modules if '.cli.commands.' in name])"
    )
    done = finished(Path(sys.executable), ("-c", code), folder=tmp_path, env=None)
    assert "status" in done.stdout + done.stderr
    assert done.stdout.splitlines()[-1] == "[]"


def test_the_list_of_commands_repeats_their_own_help() -> None:
    """Each has the first paragraph of its help, under its heading."""

    def lines(*arguments: str) -> dict[str, tuple[str, str]]:
        group: Any = get_command(program(arguments=arguments))
        commands = group.commands
        return {name: (one.help.partition("\n\n")[0], one.rich_help_panel) for name, one in commands.items()}

    assert lines("--help") == lines()


@pytest.mark.parametrize("name", ["seapost", "orbit", "oceanway"])
def test_the_version_loads_no_command_and_no_driver(tmp_path: Path, name: str) -> None:
    """A command, and what it depends on, is imported only when it runs."""
    code = (
        f"import sys; from {name}.cli.main import run; run(['--version']);"
        " print([name for name in sys.modules if '.cli.commands.' in name or name in ('psycopg', 'pydantic')])"
    )
    done = finished(Path(sys.executable), ("-c", code), folder=tmp_path, env=None)
    assert done.stdout.split()[::2] == [name, "[]"]


def test_the_first_name_loads_the_others(tmp_path: Path) -> None:
    """So no later call waits for an import."""
    code = "import seapost; print('append' in vars(seapost), seapost.Reject and 'append' in vars(seapost))"
    assert finished(Path(sys.executable), ("-c", code), folder=tmp_path, env=None).stdout == "False True\n"


@pytest.mark.req("MET-05")
def test_the_version_is_the_installed_one(capsys: pytest.CaptureFixture[str]) -> None:
    """`--version` tells the release that metrics carry as well."""
    assert main.run(["--version"]) is ExitCode.DONE
    assert capsys.readouterr().out.startswith("seapost ")


def test_help_groups_the_commands_and_gives_flags_no_type(capsys: pytest.CaptureFixture[str]) -> None:
    """The commands that everyone needs come first."""
    assert main.run(["--help"]) is main.run(["status", "--help"]) is ExitCode.DONE
    text = capsys.readouterr().out
    order = ("Start here", " migrate ", " status ", "Run in production", "repair failures", "Advanced", " archive  ")
    assert sorted(order, key=text.index) == list(order)
    assert {name for names in main.PANELS.values() for name in names.split()} <= main.COMMANDS.keys()
    assert "<bool>" not in text
