"""The commands with which an operator migrates and runs each package. No server connects as a superuser."""

import re
import shutil
import signal
import sys
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from secrets import token_hex

import httpx
import psycopg

from tests.compat.installation import DATA, Installation
from tests.kit.commands import Running, finished
from tests.kit.eventually import eventually
from tests.kit.forked import command
from tests.kit.serving import free_port

PYTHON = Path(sys.executable)
SERVICES = ("execution", "gateway", "metering", "billing", "operations")


@dataclass
class Release:
    """Runs programs with the source in `tree`."""

    site: Installation
    tree: Path

    def _options(self, env, folder=None):
        return {"folder": folder or self.site.folder, "env": self.site.env | {"PYTHONPATH": f"{self.tree}/src"} | env}

    def run(self, line, *, code=0, **env):
        """Run a command, or a program of this folder, to its end."""
        done = finished(PYTHON, _arguments(line), **self._options(env))
        assert done.code == code, f"{self.tree}: {line}\n{done.stdout}{done.stderr}"
        return done

    @contextmanager
    def running(self, line, *, port=None, folder=None, code=0, **env):
        """Run a command during the block, which starts once `port` is ready. It must then stop in order."""
        with Running(*_arguments(line), program=PYTHON, **self._options(env, folder)) as process:
            try:
                if port:
                    eventually(lambda: _is_ready(process, port), what=f"the start of {line}", deadline_seconds=60)
                yield
                process.signal(signal.SIGTERM)
                assert process.finish().code == code
            except Exception as error:
                error.add_note(f"{self.tree}: {line}\n{''.join(process.stderr[-20:])}")
                raise


def _arguments(line):
    program, *words = line.split()
    return [program, *words] if program.endswith(".py") else command(program, *words)


def _is_ready(process, port):
    assert process.is_running, "it has ended"
    try:
        return httpx.get(f"http://127.0.0.1:{port}/readyz", trust_env=False).is_success
    except httpx.TransportError:
        return False


class Deployment:
    """`serving` gives the address of a release's servers, and `use` runs a release's client against some of them."""

    program: str

    def __init__(self, site):
        self.site = site
        shutil.copy(Path(__file__).with_name(self.program), site.folder)

    def refusals(self):
        """The errors with which PostgreSQL has refused a statement, including those that a process survived."""
        log = (self.site.folder / DATA / "server.log").read_text(encoding="utf-8")
        return re.findall(r"ERROR: +(permission denied.*|(?:function|column|relation) .* does not exist)", log)


class Seapost(Deployment):
    """Workers and producers with a login from `--grant`."""

    program = "jobs.py"
    worker = "seapost dispatch --app jobs:queue --app jobs:notes"

    def install(self, release):
        """Create the login."""
        with psycopg.connect(self.site.dsn()) as connection:
            connection.execute("create role app login")
        self.site.env["SEAPOST_DATABASE_DSN"] = "user=app dbname=postgres"
        self.migrate(release, "--grant app")

    def migrate(self, release, options=""):
        """As the superuser."""
        release.run(f"seapost migrate --app jobs {options}", SEAPOST_DATABASE_DSN=self.site.dsn())

    @contextmanager
    def serving(self, release):
        """A worker."""
        port = free_port()
        with release.running(f"{self.worker} --monitor-port {port}", port=port):
            yield port

    def use(self, release, *workers):
        """Every worker runs a task, and the events and hooks that follow are handled."""
        release.run(f"{self.program} {len(workers)}")
        eventually(lambda: self.site.deliveries("postgres").keys().isdisjoint({"pending", "leased"}), what="the rest")

    def assert_refused(self, release):
        """The worker does not start."""
        assert "newer" in release.run(self.worker, code=5).stderr


class Orbit(Deployment):
    """Servers whose login has only the role `orbit_server`."""

    program = "orbit_client.py"

    def install(self, release):
        """Create the login and a token."""
        self.migrate(release)
        with psycopg.connect(self.site.dsn()) as connection:
            connection.execute("create role app login in role orbit_server")
        line = "orbit bootstrap --namespace shop --application web --queue billing --event-access"
        self.token = release.run(line).document["token"]

    def migrate(self, release, options=""):
        """Beside running servers."""
        release.run(f"orbit migrate up --allow-active-writers {options}")

    @contextmanager
    def serving(self, release):
        """A server."""
        port = free_port()
        with release.running(f"orbit serve --port {port}", port=port, ORBIT_DATABASE_URL="user=app dbname=postgres"):
            yield f"http://127.0.0.1:{port}"

    def use(self, release, *urls):
        """The servers share each task's steps."""
        release.run(f"{self.program} {self.token} {' '.join(urls)}")

    def assert_refused(self, release):
        """The server's own check of the schema fails."""
        release.run("orbit migrate verify", code=5)


class OceanWay(Deployment):
    """`oceanway up`, whose parts each use the login that `init` has made for them."""

    program = "oceanway_client.py"

    def install(self, release):
        """Create the databases and a key. With a shared secret, each `up` can have its own directory."""
        self.site.env["OCEANWAY_TRUST_SECRET"] = token_hex(32)
        release.run("oceanway init --server user=postgres")
        line = "oceanway key create --tenant shop --json --scope read --scope meter --scope manage"
        self.key = release.run(line).document["key"]

    def migrate(self, release, options=""):
        """All five databases."""
        release.run(f"oceanway init {options}")

    @contextmanager
    def serving(self, release):
        """The API and a pipeline, on ports of their own."""
        port = free_port()
        env = {f"OCEANWAY_ADDRESSES_{name.upper()}": f"http://127.0.0.1:{free_port()}" for name in SERVICES}
        with self._processes(release, port, env):
            yield f"http://127.0.0.1:{port}"

    @contextmanager
    def _processes(self, release, port, env):
        """The console's login has its own grants, so its balances are read too."""
        (folder := self.site.folder / str(port)).mkdir()
        shutil.copy(self.site.folder / "oceanway.toml", folder)
        console, token = free_port(), token_hex()
        line = f"oceanway up --port {port} --console-port {console}"
        with release.running(line, port=port, folder=folder, SEAPOST_CONSOLE_TOKEN=token, **env):
            yield
            headers = {"authorization": f"Bearer {token}"}
            page = httpx.get(f"http://127.0.0.1:{console}/accounts", headers=headers, trust_env=False)
            assert "88" in page.raise_for_status().text

    def use(self, release, *urls):
        """Each API bills calls."""
        release.run(f"{self.program} {self.key} {' '.join(urls)}")

    def assert_refused(self, release):
        """Its `init` no longer rolls back."""
        release.run("oceanway init", code=5)


class OceanWayApart(OceanWay):
    """One process for each part. Unlike `up`, these restart without running their release's `init`."""

    @contextmanager
    def _processes(self, release, port, env):
        lines = [f"serve {name}" for name in SERVICES] + [f"dispatch {name}" for name in ("core", *SERVICES[:-1])]
        lines += [f"work {name}" for name in ("metering", "finalization", "catch-up", "expiry")]
        with ExitStack() as stack:
            for line in lines:
                stack.enter_context(release.running(f"oceanway {line}", **env))
            yield stack.enter_context(release.running(f"oceanway api --port {port}", port=port, **env))
