"""Loads the application in the child process that runs the jobs of tasks with `process=True` (DLV-31).

A child is not forked, so it has none of the worker's memory. The worker therefore collects a `Setup` and sends it to
each new child, which calls `load` before its first job of a task. That imports the same modules, and calls the
`initializer`, the application's function for whatever importing does not set up.

For example, a Flask program gives its queue's `transactions` an application context in `create_app`. The child has that
only with `Worker(..., initializer=create_app)`. Without it, `load` raises `NoProcess`, and the job waits.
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
    """What a child learns of its worker before its first job.

    Attributes:
        finder: the import path of the function that returns the queue's inbox, given its name.
        keeps_connections: the child may keep its database connections between jobs.
        app_modules: the modules that the worker's command has imported, such as that of `--app`.
        script_file, script_module: the worker's `__main__`, which is loaded only if it is among those to import.
        has_context: the worker runs each job in a context, such as Flask's, so the child must too.
        servers: the addresses of the databases that the worker has connected to (`database/forks.py`).
        reporting: how the worker logs and reports errors (`telemetry/reporting.py`).
    """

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
            raise NoProcess(_UNGUARDED)  # importing it would run the whole script again, at each attempt
        script = sys.modules["__main__"] = sys.modules[_SCRIPT] = ModuleType(_SCRIPT)
        script.__file__ = self.script_file
        if self.script_module is not None:  # `python -m`, whose imports may be relative
            script.__spec__ = find_spec(self.script_module)
        exec(compile(source, self.script_file, "exec", dont_inherit=True), vars(script))  # noqa: S102


def _has_context(inbox: Inbox) -> bool:
    return isinstance(inbox.transactions, Transactions) and inbox.transactions.needs_transaction_per_event()
