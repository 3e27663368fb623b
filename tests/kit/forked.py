"""Real processes that skip the imports: they are forked from one server per test process.

Use `subprocess` instead to test what a fresh interpreter imports or how it starts.
"""

import os
from contextlib import ExitStack
from pathlib import Path
from signal import SIGTERM
from subprocess import PIPE

from seapost.harness.forking import ForkedProcess, start_fork_server

PRELOAD = ["tests.kit.preload"]
ENTRY_POINT = """
from {}.cli.main import main
main()
"""


def command(program, *arguments):
    """The interpreter arguments for a command of `seapost`, `orbit` or `oceanway`."""
    return ["-c", ENTRY_POINT.format(program), *map(str, arguments)]


class Child(ForkedProcess):
    """Like `subprocess.Popen([sys.executable, *arguments], text=True)`. Streams are files; outputs may be `PIPE`."""

    def __init__(self, arguments, *, cwd, env, stdin=None, stdout=None, stderr=None):
        start_fork_server(PRELOAD)
        self.stdout = self.stderr = None
        with ExitStack() as stack:
            streams = [(stdin or stack.enter_context(Path(os.devnull).open("rb"))).fileno()]
            for inherited, name, given in ((1, "stdout", stdout), (2, "stderr", stderr)):
                if given == PIPE:
                    reader, writer = os.pipe()
                    setattr(self, name, os.fdopen(reader, encoding="utf-8"))
                    stack.callback(os.close, writer)
                    streams.append(writer)
                else:
                    streams.append(inherited if given is None else given.fileno())
            super().__init__(arguments, env, streams, cwd)

    @property
    def returncode(self):
        """The exit code, or None while it runs."""
        return self.poll()

    def terminate(self):
        """Send SIGTERM."""
        self.send_signal(SIGTERM)
