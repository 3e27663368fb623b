"""`python -m tests.compat.generate RELEASE [PART...]`: run the writers in an export of a release.

Needs git, and faketime.
"""

import os
import shutil
import subprocess
import sys
import tempfile
from datetime import UTC, datetime
from pathlib import Path

from tests.compat import RELEASES, since
from tests.compat.releases import unpack

PARTS = {
    **dict.fromkeys(["seapost_data", "orbit_data", "oceanway_data"], "0.1.0"),
    **dict.fromkeys(["streams_data", "books_data"], "0.3.0"),
    "reminders_data": "0.4.0",
    **dict.fromkeys(["customers_data", "tasks_data"], "0.6.0"),
    "results_data": "0.7.0",
    **dict.fromkeys(["celery_data", "pickles_data"], "0.8.0"),
    "relay_data": "0.9.0",
    **dict.fromkeys(["gained_data", "encodings_data"], "0.10.0"),
    "queue_data": "0.12.0",
    "options_data": "0.13.0",
    **dict.fromkeys(["steps_data", "django_options_data", "projection_data", "turns_data", "sums_data"], "0.14.0"),
}
"""Each writer, and the first release that has its features."""
COMPAT = Path(__file__).resolve().parents[1]
WRITTEN_AT = datetime(2025, 2, 1, tzinfo=UTC)
SLEEP = "import select, time\ntime.sleep = lambda seconds: select.select([], [], [], seconds)\n"
"""A `sitecustomize` module: `time.sleep` fails with EINVAL under libfaketime 0.9.10."""


def _backdated():
    """Variables that set the clock back, so that the stored leases have expired on every machine."""
    library = subprocess.check_output(["faketime", "-m", "now", "printenv", "LD_PRELOAD"], text=True).strip()
    offset = f"-{(datetime.now(UTC) - WRITTEN_AT).days}d"
    switches = dict.fromkeys(["DONT_FAKE_MONOTONIC", "FAKETIME_DISABLE_SHM", "NO_FAKE_STAT"], "1")
    return {"LD_PRELOAD": library, "FAKETIME": offset, **switches}


def main(release="", *parts):
    """Write these parts; the writers and the commands that they start import the released packages and test kit."""
    if release not in RELEASES:
        sys.exit(f"Name a release: {', '.join(RELEASES)}.")
    known = [part for part, first in PARTS.items() if release in since(first)]
    if unknown := set(parts) - set(known):
        sys.exit(f"Unknown part {min(unknown)}; choose from {', '.join(known)}.")
    with tempfile.TemporaryDirectory() as export:
        unpack(release, Path(export))
        shutil.copytree(COMPAT, Path(export, "tests", "compat"), dirs_exist_ok=True)
        Path(export, "src", "sitecustomize.py").write_text(SLEEP, encoding="utf-8")
        env = {**os.environ, "PYTHONPATH": f"{export}/src", "LOGNAME": "ada"}
        probe = [sys.executable, "-c", "import orbit; print(orbit.__file__)"]
        imported = subprocess.check_output(probe, cwd=export, env=env, text=True)
        assert imported.startswith(export), f"{imported} hides the released code"
        for part in parts or known:
            folder = COMPAT / "stored" / release
            folder.mkdir(exist_ok=True)
            writer = [sys.executable, "-m", f"tests.compat.generate.{part}", folder]
            subprocess.check_call(writer, cwd=export, env=env | _backdated())


if __name__ == "__main__":
    main(*sys.argv[1:])
