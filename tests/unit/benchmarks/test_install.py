"""`make rivals` is marked as done only when the installers succeeded, and `make bench` picks its Python."""

import os
import shutil
import subprocess

import pytest

from tests.kit.tree import ROOT


@pytest.mark.parametrize(("pip", "npm", "is_done"), [(0, 0, True), (1, 0, False), (0, 1, False)])
def test_a_failed_installation_is_tried_again(tmp_path, pip, npm, is_done):
    """The real Makefile and script, with installers that only exit."""
    for folder in ("benchmarks/systems", "requirements"):
        shutil.copytree(ROOT / folder, tmp_path / folder)
    for name in ("Makefile", "tasks.mk"):
        shutil.copy(ROOT / name, tmp_path)
    programs = tmp_path / ".venv/bin"
    programs.mkdir(parents=True)
    python = f'[ "$2" = venv ] || exit {pip}\nmkdir -p "$3/bin" && cp "$0" "$3/bin"'
    for name, code in (("python", python), ("npm", f"exit {npm}")):
        (programs / name).write_text(f"#!/bin/sh\n{code}\n")
        (programs / name).chmod(0o755)
    environment = {"PATH": f"{programs}:{os.environ['PATH']}"}
    done = subprocess.run(["make", "rivals"], cwd=tmp_path, env=environment, capture_output=True, check=False)
    assert (done.returncode == 0, (tmp_path / "build/.rivals").exists()) == (is_done, is_done)
