"""Writes `stored/RELEASE/pickles.tar.xz`: the project of `results_data.py`, and its results as a cache holds them."""

import sys
from pathlib import Path

from tests.compat.generate import results_data
from tests.compat.installation import empty

GET = 'task_backends["default"].get_result(one)'
DUMP = f"""
import pickle
import sys
from pathlib import Path
import django

django.setup()
from jobs.tasks import task_backends

for one in sys.argv[1:]:
    Path(one + ".pickle").write_bytes(pickle.dumps({GET}))
"""


def write(site):
    """`load.py` describes the pickles, as `read.py` describes the rows."""
    results_data.write(site)
    assert GET in results_data.READ
    load = "import pickle" + results_data.READ.replace(GET, 'pickle.load(open(one + ".pickle", "rb"))')
    for name, text in {"dump": DUMP, "load": load}.items():
        (site.folder / f"{name}.py").write_text(text, encoding="utf-8")
    site.run(f"python dump.py {' '.join(site.client['ids'].values())}")


if __name__ == "__main__":
    with empty() as installation:
        write(installation)
        installation.save(Path(sys.argv[1], "pickles.tar.xz"))
