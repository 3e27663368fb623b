"""What a newcomer types first works as it stands."""

import os
import re
import shutil
import subprocess
import sys

import pytest

from tests.kit.tree import ROOT

SHELL_BLOCK = re.compile(r"^ *```(?:sh|bash|shell)\n(.*?)^ *```$", re.MULTILINE | re.DOTALL)


@pytest.mark.parametrize("target", ["demo", "test"])
def test_a_python_without_venv_names_its_package(tmp_path, target):
    """Debian's Python lacks `ensurepip`. Nothing is left that a second run would take for an environment."""
    for name in ("Makefile", "tasks.mk", "pyproject.toml"):
        shutil.copy(ROOT / name, tmp_path)
    (tmp_path / "requirements").symlink_to(ROOT / "requirements")
    (tmp_path / "ensurepip.py").write_text("raise ImportError")
    command, env = ["make", target, f"PYTHON={sys.executable}"], {"PATH": os.environ["PATH"]}
    done = subprocess.run(command, cwd=tmp_path, env=env, capture_output=True, text=True, check=False)
    assert done.returncode
    assert f"apt install python3.{sys.version_info.minor}-venv" in done.stderr
    assert not (tmp_path / ".venv").exists()


def test_shell_blocks_have_no_comments():
    """An interactive zsh passes a comment to the command as arguments."""
    pages = [*ROOT.glob("*.md"), *ROOT.glob("docs/**/*.md"), *ROOT.glob("examples/*/README.md")]
    pages += ROOT.glob("design/**/*.md")
    blocks = [(page, block) for page in pages for block in SHELL_BLOCK.findall(page.read_text(encoding="utf-8"))]
    assert blocks
    assert [(page.name, line) for page, block in blocks for line in re.findall(r".*(?<!\S)# .*", block)] == []
