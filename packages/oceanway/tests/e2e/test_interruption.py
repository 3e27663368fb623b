"""`oceanway demo` and `oceanway bench`, ended from outside."""

from typing import Final

import pytest

from tests.kit.interrupting import check_interruption

PROGRAM: Final = ("-c", "from oceanway.cli.main import main; main()")


@pytest.mark.scenario(cases=1)
@pytest.mark.parametrize("command", ["demo", "bench"])
def test_an_interrupted_program_ends_its_server_and_its_processes(command: str) -> None:
    """SIGTERM while its own server already runs."""
    check_interruption(*PROGRAM, command, started="oceanway-demo-*/data/postmaster.pid")
