"""What the tests' fork server imports once for all of its children."""

import gc
from importlib import import_module

from tests.kit.certificates import skip_public_roots

gc.disable()
skip_public_roots()
for name in (
    "pytest",  # every child imports the main script of the test process again
    "orbit.sdk",
    "orbit.server.run",
    "tests.kit.worker",
    "oceanway.cli.preload",
):
    import_module(name)
for name in ("seapost", "orbit"):
    import_module(f"{name}.cli.main").program()
gc.freeze()
gc.enable()
