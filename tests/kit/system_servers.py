"""Runs a command with `SEAPOST_TEST_DSN` set to temporary servers of a PostgreSQL that Debian's packages installed.

Usage: `python -m tests.kit.system_servers VERSION WORKERS COMMAND...`. Each test process gets its own server. If the
variable is already set, no server is started.
"""

import os
import pwd
import subprocess
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

INSTALLED = Path("/usr/lib/postgresql")
VARIABLE = "SEAPOST_TEST_DSN"
PORT_PREFIX = 154


def _start(stack, programs, number):
    user = "postgres" if os.geteuid() == 0 else None  # PostgreSQL refuses to run as root
    data = stack.enter_context(tempfile.TemporaryDirectory(prefix="postgres-"))
    if user:
        os.chown(data, pwd.getpwnam(user).pw_uid, -1)

    def run(program, *arguments):
        command = [programs / program, *arguments, f"--pgdata={data}"]
        subprocess.run(command, user=user, cwd=data, stdout=subprocess.DEVNULL, check=True)

    run("initdb", "--auth=trust", "--username=postgres", "--no-sync")
    options = f"-p {PORT_PREFIX}{number} -k {data} -c listen_addresses=127.0.0.1 -c fsync=off -c max_connections=200"
    options += " -c autovacuum=off -c jit=off"  # on empty tables, compiling takes most of the time
    run("pg_ctl", "start", "--wait", f"--log={data}/log", f"--options={options}")
    stack.callback(run, "pg_ctl", "stop", "--mode=immediate")


def main(version, workers, *command):
    """Return the command's exit code, or 2 if there is no server to run it on."""
    environment, programs = dict(os.environ), INSTALLED / version / "bin"
    with ExitStack() as stack:
        if not environment.get(VARIABLE):
            if not (programs / "initdb").exists():
                sys.stderr.write(f"install PostgreSQL {version}, or set {VARIABLE}=postgresql://user@host/postgres\n")
                return 2
            for number in range(max(1, int(workers))):
                _start(stack, programs, number)
            environment[VARIABLE] = f"postgresql://postgres@127.0.0.1:{PORT_PREFIX}{{worker}}/postgres"
        return subprocess.run(command, env=environment, check=False).returncode


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
