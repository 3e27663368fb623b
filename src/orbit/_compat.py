"""Keeps the released names of moved modules and renamed objects working."""

from seapost._compat import alias_modules

alias_modules({"orbit.demo.processes": "seapost.harness"})
