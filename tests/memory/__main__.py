"""`make verify WHAT=memory EVENTS=n SEED=n`: exit code 1 unless every event arrives and the worker's usage is flat.

It reads /proc, so it needs Linux.
"""

import os
import sys
import time
from pathlib import Path
from tempfile import TemporaryDirectory

from seapost.database.embedded import EmbeddedServer
from tests.kit.seeds import new_seed
from tests.memory.soak import SAMPLES, Soak, growing, sixths

LOG = Path("build/memory.log")


def main() -> int:
    """Run once, and print the usage in each sixth of the run."""
    events = int(os.environ.get("EVENTS") or 200_000)
    if events < SAMPLES:
        sys.stderr.write(f"EVENTS must be at least {SAMPLES}, not {events}\n")
        return 2
    seed, started_at = new_seed(), time.monotonic()
    print(f"sending {events:,} events; the worker logs to {LOG}", flush=True)  # noqa: T201
    LOG.parent.mkdir(exist_ok=True)
    with TemporaryDirectory() as folder, LOG.open("w") as log:
        Path(folder).chmod(0o755)  # under root, the server runs as another user
        with EmbeddedServer(Path(folder) / "server", durable=False) as server:
            soak = Soak(server.dsn(), events, seed)
            soak.run(log)
    lines = ["sixth  RSS (MB)  threads  descriptors"]
    for number, one in enumerate(sixths(soak.samples), start=1):
        lines.append(f"{number:5}{one.megabytes:10.1f}{one.threads:9.0f}{one.descriptors:13.0f}")
    lines.append(f"all {events:,} events arrived in {(time.monotonic() - started_at) / 60:.1f} min")
    grown = growing(soak.samples)
    lines.append(f"over the last two thirds: {'growth in ' + ', '.join(grown) if grown else 'flat'}")
    print(*lines, sep="\n")  # noqa: T201
    return int(bool(grown))


if __name__ == "__main__":
    sys.exit(main())
