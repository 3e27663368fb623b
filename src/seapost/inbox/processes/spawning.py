"""What a queue needs to start the child processes that run its tasks with `process=True`.

A child is a new interpreter, so it must be told how to load the application (`processes/setup.py`). The queue creates a
`Spawning` when it is declared. The worker adds the `initializer` when it starts: the application's function that sets
up what importing does not, such as Flask's `create_app`. `processes/children.py` then reads it.
"""

import pickle
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final, NamedTuple, Self

from seapost.inbox.effects.permits import Permits
from seapost.model.errors import InvalidSetting

INITIALIZER_MISSING: Final = (
    "initializer: a task with process=True runs in a new interpreter, which lacks all that this program has set up "
    "after its imports. Pass a function that sets it up, as in Worker(..., initializer=create_app), or "
    "initializer=None if importing the task is enough."
)
APP_MODULES: Final[list[str]] = []
"""The modules that a command has imported for its arguments, such as `--app`. A child imports them too."""


class Initializer(NamedTuple):
    """A pickled function, and the module to import before it can be loaded."""

    module: str
    pickled: bytes

    @classmethod
    def of(cls, function: Callable[[], object]) -> Self:
        """Raises `InvalidSetting` if a child could not find it."""
        try:
            return cls(getattr(function, "func", function).__module__, pickle.dumps(function))
        except Exception:  # noqa: BLE001 - pickle raises many kinds
            raise InvalidSetting("initializer: must be None, or a function at the top level of a module.") from None


@dataclass(slots=True)
class Spawning:
    """How one queue starts its children.

    Attributes:
        finder: the path of a function that gives a child the queue's inbox, by its name.
        permits: the semaphore that limits the queue's database connections. Each busy child counts as one.
        is_needed: whether a task with `process=True` has been declared so far.
        lacks_initializer: a program has built its own worker, and has not said how to set up a child.
        keeps_connections: a child may keep its database connections between jobs, although it is not counted then.
    """

    finder: str
    permits: Permits
    is_needed: Callable[[], bool]
    initializer: Initializer | None = None
    lacks_initializer: bool = False
    keeps_connections: bool = True
