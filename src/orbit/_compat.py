"""Keeps the released names of moved modules and renamed objects working."""

from typing import Final

from seapost._compat import alias_modules

MODULES: Final = {"orbit.console.diagnosis": "orbit.store.diagnosis", "orbit.demo.processes": "seapost.harness"}
NAMES: Final = {"orbit.demo.evidence": {f"judge_{one}": f"audit_{one}" for one in ("deliveries", "inbox", "tasks")}}

alias_modules(MODULES, NAMES)
