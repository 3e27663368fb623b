"""Which Python `make` sets up, among stand-ins that report a version and a C library."""

import shutil
import subprocess
import sys

import pytest

from tests.kit.tree import ROOT

STAND_IN = """#!{python} -S
import os, platform, shutil, sys

if sys.argv[1] == "-c":
    code, sys.argv = sys.argv[2], ["-c", *sys.argv[3:]]
    sys.version_info, platform.libc_ver = (3, {minor}, 0), lambda: {libc}
    sys.modules.update(ensurepip=sys, venv=sys)
    exec(code)
elif sys.argv[1] == "-V":
    print("Python 3.{minor}")
elif sys.argv[2] == "venv":
    os.makedirs(".venv/bin")
    shutil.copy(__file__, ".venv/bin/python")
"""
OLD, NEW, OTHER = ("glibc", "2.36"), ("glibc", "2.39"), ("", "")
NO_WHEEL = "is Python 3.15: the wheel of orjson for it needs glibc 2.39, but this system has 2.36."
REMEDY = "Install Python 3.14 if you have none, and run make with PYTHON="


@pytest.fixture
def make(tmp_path):
    """Set up the runtime with only these Pythons, each given as its path and minor version."""
    for name in ("Makefile", "tasks.mk", "pyproject.toml", "requirements"):
        (tmp_path / name).symlink_to(ROOT / name)
    (programs := tmp_path / "bin").mkdir()
    for name in ("make", "sed", "touch"):
        (programs / name).symlink_to(shutil.which(name))

    def make(libc, pythons, *arguments):
        for name, minor in pythons.items():
            (path := programs / name).parent.mkdir(parents=True, exist_ok=True)
            path.write_text(STAND_IN.format(python=sys.executable, minor=minor, libc=libc))
            path.chmod(0o755)
        command, env = ["make", "runtime", *arguments], {"PATH": str(programs)}
        return subprocess.run(command, cwd=tmp_path, env=env, capture_output=True, text=True, check=False)

    return make


@pytest.mark.scenario(cases=2)
@pytest.mark.parametrize(
    ("libc", "pythons", "arguments", "chosen"),
    [
        (NEW, {"python3": 14, "python3.15": 15}, [], 14),
        (NEW, {"python3": 15, "python3.14": 14}, [], 15),
        (("glibc", "2.100"), {"python3": 15}, [], 15),
        (OTHER, {"python3": 15, "python3.14": 14}, [], 15),
        (OLD, {"python3": 15, "python3.15": 15, "python3.14": 14}, [], 14),
        (("glibc", "2.4"), {"python3": 15, "python3.14": 14}, [], 14),
        (NEW, {"python3": 13, "python3.15": 15, "python3.14": 14}, [], 15),
        (OLD, {"python3.14": 14}, [], 14),
        (NEW, {"python3": 15, "python3.14": 14}, ["PYTHON=python3.14"], 14),
        (OLD, {"python3": 15, "../.venv/bin/python": 14}, [], 14),
    ],
)
def test_it_takes_python3_or_else_the_newest_that_fits(make, libc, pythons, arguments, chosen):
    """`PYTHON` and an existing `.venv` come first."""
    done = make(libc, pythons, *arguments)
    assert (done.returncode, done.stdout) == (0, f"setting up .venv (runtime, Python 3.{chosen})\n"), done.stderr


@pytest.mark.parametrize(
    ("pythons", "arguments", "message"),
    [
        ({"python3": 15, "python3.15": 15}, [], f"python3 {NO_WHEEL}"),
        ({"python3": 13}, [], "python3 is Python 3.13: Seapost needs 3.14 or newer."),
        ({"python3": 14, "python3.15": 15}, ["PYTHON=python3.15"], f"python3.15 {NO_WHEEL}"),
        ({"python3": 14, "../.venv/bin/python": 15}, [], f".venv/bin/python {NO_WHEEL} Delete the folder .venv."),
    ],
)
def test_it_says_what_to_do_instead_of_installing(make, tmp_path, pythons, arguments, message):
    """It replaces neither the user's choice nor an existing `.venv`, and leaves no new one."""
    done = make(OLD, pythons, *arguments)
    assert (done.returncode, done.stdout) == (2, "")
    assert f"{message} {REMEDY}" in done.stderr
    assert (tmp_path / ".venv").exists() == ("../.venv/bin/python" in pythons)
