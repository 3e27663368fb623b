"""Loads the application in a child process (DLV-31).

A child is not forked, so it has none of the worker's memory. It imports the same modules, and calls the worker's
`initializer`.
"""

import os
import pickle
import sys
from dataclasses import dataclass
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path
from pkgutil import resolve_name
from types import ModuleType
from typing import Final, Self

from seapost.database import forks
from seapost.inbox.drivers import Transactions
from seapost.inbox.failures import NoProcess
from seapost.inbox.inbox import Inbox
from seapost.inbox.processes.spawning import APP_MODULES, Initializer, Spawning
from seapost.telemetry.reporting import Reporting

_SCRIPT: Final = "__mp_main__"
"""The name of the worker's script in a child. `multiprocessing` uses the same, so a job's own pools can load it."""
_UNGUARDED: Final = 'Its process must import the script, which therefore needs `if __name__ == "__main__":`.'
_NO_CONTEXT: Final = "Its process lacks transactions.context. Name what sets it: Worker(..., initializer=create_app)."


@dataclass(frozen=True, slots=True, kw_only=True)
class Setup:
    """What a child learns of its worker before its first job."""

    inbox_name: str
    finder: str
    initializer: Initializer | None
    keeps_connections: bool
    app_modules: list[str]
    argv: list[str]
    script_file: str | None
    script_module: str | None
    has_django: bool
    has_context: bool
    servers: set[object]
    reporting: Reporting

    @classmethod
    def of(cls, inbox: Inbox, spawning: Spawning) -> Self:
        """Collect it, in the worker."""
        script, apps = sys.modules["__main__"], sys.modules.get("django.apps")
        return cls(
            inbox_name=inbox.name,
            finder=spawning.finder,
            initializer=spawning.initializer,
            keeps_connections=spawning.keeps_connections,
            app_modules=APP_MODULES,
            argv=sys.argv,
            script_file=getattr(script, "__file__", None),
            script_module=script.__spec__.name if script.__spec__ else None,
            has_django=bool(apps and apps.apps.ready and "DJANGO_SETTINGS_MODULE" in os.environ),
            has_context=_has_context(inbox),
            servers=forks.SERVERS.copy(),
            reporting=Reporting.here(),
        )

    def load(self, modules: tuple[str, ...], *, is_first: bool) -> Inbox:
        """In the child, import these modules of a task, and return the queue's inbox."""
        if is_first:
            sys.argv = self.argv
            forks.SERVERS.update(self.servers)
            if self.has_django:
                import_module("django").setup()
        for name in *self.app_modules, *modules, *([self.initializer.module] if self.initializer else ()):
            _ = self._import_script() if name in {"__main__", _SCRIPT} else import_module(name)
        if is_first and self.initializer:
            pickle.loads(self.initializer.pickled)()  # noqa: S301 - from the worker
        inbox: Inbox = resolve_name(self.finder)(self.inbox_name).close()
        if self.has_context and not _has_context(inbox):
            raise NoProcess(_NO_CONTEXT)
        if is_first:
            self.reporting.complete()
        return inbox

    def _import_script(self) -> None:
        if sys.modules["__main__"].__name__ == _SCRIPT:
            return
        if self.script_file is None or b"__main__" not in (source := Path(self.script_file).read_bytes()):
            raise NoProcess(_UNGUARDED)  # or each try would repeat all that the script does
        script = sys.modules["__main__"] = sys.modules[_SCRIPT] = ModuleType(_SCRIPT)
        script.__file__ = self.script_file
        if self.script_module is not None:  # `python -m`, whose imports may be relative
            script.__spec__ = find_spec(self.script_module)
        exec(compile(source, self.script_file, "exec", dont_inherit=True), vars(script))  # noqa: S102


def _has_context(inbox: Inbox) -> bool:
    return isinstance(inbox.transactions, Transactions) and inbox.transactions.needs_transaction_per_event()
