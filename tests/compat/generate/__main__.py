"""`python -m tests.compat.generate [PART...]`: run the writers in an export of the released commit. Needs git."""

import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

COMMIT = "50838a4"
PARTS = ("surface", "seapost_data", "orbit_data", "oceanway_data")
COMPAT = Path(__file__).resolve().parents[1]


def main(parts):
    """Write these parts; the writers and the commands that they start import the released packages and test kit."""
    if unknown := set(parts) - set(PARTS):
        sys.exit(f"Unknown part {min(unknown)}; choose from {', '.join(PARTS)}.")
    with tempfile.TemporaryDirectory() as export:
        tree = subprocess.check_output(["git", "archive", COMMIT], cwd=COMPAT.parents[1])
        subprocess.run(["tar", "-xm"], input=tree, cwd=export, check=True)
        shutil.copytree(COMPAT, Path(export, "tests", "compat"))
        released = {"cwd": export, "env": {**os.environ, "PYTHONPATH": f"{export}/src"}, "text": True}
        imported = subprocess.check_output([sys.executable, "-c", "import orbit; print(orbit.__file__)"], **released)
        assert imported.startswith(export), f"{imported} hides the released code"
        for part in parts:
            subprocess.check_call([sys.executable, "-m", f"tests.compat.generate.{part}", COMPAT], **released)


if __name__ == "__main__":
    main(sys.argv[1:] or PARTS)
