"""The help of all three programs uses standard terms."""

import re
from importlib import import_module

import pytest
from typer.main import get_command

NONSTANDARD = re.compile(
    r"\b(somebody|nobody|anybody|everybody|whoever|believe[sd]?|stale words?|in sight|for good|patience|upkeep|keeper"
    r"|shipments?|nursery|blows?|borders?|broken twins?|take-overs?|set aside|lies? ready|give[sn]? back)\b",
    re.IGNORECASE,
)


def help_texts(path, command):
    """Every help text of a command and its subcommands. Flag names are exempt, because aliases keep old words."""
    for text in (command.help, command.short_help, command.epilog, *(one.help for one in command.params)):
        if text:
            yield path, " ".join(text.split())
    for name, subcommand in getattr(command, "commands", {}).items():
        yield from help_texts(f"{path} {name}", subcommand)


@pytest.mark.parametrize("program", ["seapost", "orbit", "oceanway"])
def test_help_uses_standard_terms(program):
    """No description of a command, argument or option contains a nonstandard term."""
    main = import_module(f"{program}.cli.main")
    texts = list(help_texts(program, get_command(main.program() if hasattr(main, "program") else main.app)))
    assert any(path != program for path, _ in texts)
    assert [(path, text) for path, text in texts if NONSTANDARD.search(text)] == []
