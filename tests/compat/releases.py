"""Unpacks a release from the repository's history."""

import subprocess
import tomllib
from pathlib import Path

from tests.compat import RELEASES

LAST = list(RELEASES)[-1]


def unpack(release, folder):
    """Write the release's tree into the folder. With its `src` on `PYTHONPATH`, programs run as that release."""
    tree = subprocess.run(
        ["git", "archive", RELEASES[release]], cwd=Path(__file__).parents[2], capture_output=True, check=False
    )
    assert tree.returncode == 0, (
        f"Release {release} is read from commit {RELEASES[release]}, so this needs a clone with its whole history. "
        f"In a shallow one, run `git fetch --unshallow`.\n{tree.stderr.decode()}"
    )
    subprocess.run(["tar", "-xm"], input=tree.stdout, cwd=folder, check=True)
    for package in folder.glob("packages/*/src/*"):  # since 0.15.0
        (folder / "src" / package.name).symlink_to(package)
    # The release reads its version from package metadata, and must not find that of the installed package.
    version = tomllib.loads((folder / "pyproject.toml").read_text(encoding="utf-8"))["project"]["version"]
    metadata = folder / "src" / f"seapost-{version}.dist-info" / "METADATA"
    metadata.parent.mkdir()
    metadata.write_text(f"Name: seapost\nVersion: {version}\n", encoding="utf-8")
