"""The `orbit` command-line program. The client's installation has it too, but not Seapost, on which it is built."""

import sys
from importlib.util import find_spec

from orbit.cli.exit_codes import ExitCode
from orbit.model.extras import needs_server

if find_spec("seapost") is None:
    sys.stderr.write(f"orbit: {needs_server('This command')}\n")
    sys.exit(ExitCode.SETTING)
