"""The `seapost` command-line interface."""

from __future__ import annotations

from seapost.model.aliases import alias_modules

_IN_RUNTIME = (
    "settings",
    "layers",
    "databases",
    "loading",
    "monitor",
    "signals",
    "event_loop",
    "keys",
    "workers",
    "serving",
    "dispatching",
)
_IN_RUNTIME_CLI = ("output", "terminal", "program", "failures", "exit_codes", "options")

alias_modules(
    {f"{__name__}.{name}": f"seapost.runtime.{name}" for name in _IN_RUNTIME}
    | {f"{__name__}.{name}": f"seapost.runtime.cli.{name}" for name in _IN_RUNTIME_CLI}
)
