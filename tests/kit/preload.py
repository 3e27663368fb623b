"""What the tests' fork server imports once for all of its children."""

import gc
from importlib import import_module

from tests.kit.certificates import skip_public_roots

gc.disable()
skip_public_roots()
for name in (
    "pytest",  # every child imports the main script of the test process again
    "orbit.cli.main",
    "orbit.sdk",
    "orbit.server.run",
    "tests.kit.worker",
    "oceanway.cli.preload",
):
    import_module(name)
import_module("seapost.cli.main").program()
gc.freeze()
gc.enable()
