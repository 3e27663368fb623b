"""`python -m tests.compat.generate RELEASE [PART...]`: run the writers in an export of a release. Needs git."""

import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.compat import RELEASES

PARTS = ("surface", "seapost_data", "orbit_data", "oceanway_data")
COMPAT = Path(__file__).resolve().parents[1]


def main(release="", *parts):
    """Write these parts; the writers and the commands that they start import the released packages and test kit."""
    if release not in RELEASES:
        sys.exit(f"Name a release: {', '.join(RELEASES)}.")
    if unknown := set(parts) - set(PARTS):
        sys.exit(f"Unknown part {min(unknown)}; choose from {', '.join(PARTS)}.")
    with tempfile.TemporaryDirectory() as export:
        tree = subprocess.check_output(["git", "archive", RELEASES[release]], cwd=COMPAT.parents[1])
        subprocess.run(["tar", "-xm"], input=tree, cwd=export, check=True)
        shutil.copytree(COMPAT, Path(export, "tests", "compat"), dirs_exist_ok=True)
        # The release reads its version from package metadata, and must not find that of the installed package.
        metadata = Path(export, "src", f"seapost-{release}.dist-info", "METADATA")
        metadata.parent.mkdir()
        metadata.write_text(f"Name: seapost\nVersion: {release}\n", encoding="utf-8")
        released = {"cwd": export, "env": {**os.environ, "PYTHONPATH": f"{export}/src"}, "text": True}
        imported = subprocess.check_output([sys.executable, "-c", "import orbit; print(orbit.__file__)"], **released)
        assert imported.startswith(export), f"{imported} hides the released code"
        for part in parts or PARTS:
            folder = COMPAT / ("surface" if part == "surface" else "stored") / release
            folder.mkdir(exist_ok=True)
            subprocess.check_call([sys.executable, "-m", f"tests.compat.generate.{part}", folder], **released)


if __name__ == "__main__":
    main(*sys.argv[1:])
