"""The shop example's Dockerfile and Compose file, as plain processes. No container is run.

The commands and variables are those of the files, with this machine's addresses. The processes get only the files that
the image copies, run as a user other than root, and cannot write to their working directory.
"""

import json
import os
import re
import shlex
import shutil
import site as python_site
import subprocess
import sys
from contextlib import suppress
from graphlib import TopologicalSorter
from pathlib import Path
from typing import Any, Final

import pytest
import yaml

from examples.shop.__main__ import trade
from tests.kit.deployments import SECONDS_MAX, Site, Started, new_site
from tests.kit.documents import ROOT
from tests.kit.eventually import eventually
from tests.kit.tree import project_table

EXAMPLE: Final = ROOT / "examples/shop"
DOCKERFILE: Final = (EXAMPLE / "Dockerfile").read_text()
SERVICES: Final = yaml.safe_load((EXAMPLE / "compose.yaml").read_text())["services"]
ADDRESSES: Final = {"@db/": "@/", "//billing:8001": "//localhost:8001", "0.0.0.0": "127.0.0.1"}  # noqa: S104 - replaced
INJECTED: Final = {"SEAPOST_RECEIVER_PORT": "tcp://127.0.0.1:1", "SEAPOST_RECEIVER_SERVICE_HOST": "127.0.0.1"}


def _local(text: str) -> str:
    for theirs, ours in ADDRESSES.items():
        text = text.replace(theirs, ours)
    return "localhost" if text == "billing" else text


def _build(site: Site) -> dict[str, Any]:
    """Copy the image's files and put its programs on the path; return the options that choose the user."""
    for sources, target in re.findall(r"^COPY (.+) (\S+)$", DOCKERFILE, re.MULTILINE):
        for source in (ROOT / name for name in sources.split()):
            assert source.exists()
            if not target.startswith("/"):
                (site.folder / target).mkdir(parents=True, exist_ok=True)
                if source.is_dir():
                    shutil.copytree(source, site.folder / target, dirs_exist_ok=True)
                else:
                    shutil.copy(source, site.folder / target)
    site.folder.chmod(0o555)
    if os.geteuid() != 0:
        return {}
    owner = Path(site.environment["PGHOST"]).stat()  # the only other user that can reach the server's socket
    user = {"user": owner.st_uid, "group": owner.st_gid, "extra_groups": []}
    programs = site.root / "bin"
    programs.mkdir()
    site.environment["PATH"] = f"{programs}{os.pathsep}{os.defpath}"
    site.environment["PYTHONPATH"] = os.pathsep.join((str(ROOT / "src"), *python_site.getsitepackages()))
    for python in (Path(sys.executable).resolve(), Path("/usr/bin/python{}.{}".format(*sys.version_info))):
        with suppress(OSError, subprocess.CalledProcessError):
            subprocess.run([python, "-c", "import seapost, fastapi"], env=site.environment, check=True, **user)
            (programs / "python").symlink_to(python)
            script = Path(sys.executable).with_name("seapost").read_text().partition("\n")[2]
            (programs / "seapost").write_text(f"#!{python}\n{script}")
            (programs / "seapost").chmod(0o755)
            return user
    pytest.skip("only root can run this Python installation")


def test_the_image_copies_what_building_the_wheel_needs() -> None:
    """Hatch fails without the description or the licence."""
    copied = " ".join(re.findall(r"^COPY (.+) /build/", DOCKERFILE, re.MULTILINE)).split()
    project = project_table("seapost")
    assert {"pyproject.toml", "src", project["readme"], *project["license-files"]} <= set(copied)


@pytest.mark.scenario
@pytest.mark.timeout(300)
def test_the_compose_services_bill_orders_and_stop_within_their_grace_period() -> None:
    """From `seapost init --keys` to right invoices, in the order of `depends_on` and with the health checks."""
    with new_site() as site:
        keys = site.start("seapost init --keys")
        assert keys.process.wait(SECONDS_MAX) == 0
        dotenv = dict(line.split("=", 1) for line in keys.output.splitlines())
        assert site.start(f"psql -v ON_ERROR_STOP=1 -f {EXAMPLE}/databases.sql postgres").process.wait(SECONDS_MAX) == 0
        user = _build(site)
        assert site.start('test "$(id -u)" != 0 && ! touch file', **user).process.wait(SECONDS_MAX) == 0

        def start(command: list[str], variables: dict[str, str] | None = None) -> Started:
            return site.start(f"exec {shlex.join(map(_local, command))}", variables, **user)

        running: dict[str, Started] = {}
        for name in TopologicalSorter(
            {name: one.get("depends_on", ()) for name, one in SERVICES.items()}
        ).static_order():
            if "build" not in (service := SERVICES[name]):
                continue
            variables = {
                variable: re.sub(r"\$\{(\w+).*\}", lambda found: dotenv[found[1]], _local(text))
                for variable, text in service["environment"].items()
            }
            command = service.get("command") or json.loads(DOCKERFILE.rpartition("\nCMD ")[2])
            started = start(command, variables | INJECTED)
            if "healthcheck" not in service:
                assert started.process.wait(SECONDS_MAX) == 0
                continue
            site.wait_for_port(started, service["ports"][0].rpartition(":")[2])
            assert started.process.poll() is None
            probe = service["healthcheck"]["test"][1:]
            eventually(lambda probe=probe: start(probe).process.wait(SECONDS_MAX) == 0, what=f"a healthy {name}")
            running[name] = started

        assert trade(*map(site.with_free_ports, ("http://127.0.0.1:8000", "http://127.0.0.1:8001"))) == 0
        for name, started in running.items():
            started.process.terminate()
            started.process.wait(int(SERVICES[name]["stop_grace_period"].removesuffix("s")))
            assert "Application shutdown complete" in started.output
