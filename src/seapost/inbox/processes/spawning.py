"""What a queue needs to start children. The worker completes it when it starts."""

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
        permits: each busy child holds one, so that it counts as one connection.
        is_needed: whether a task with `process=True` has been declared so far.
        lacks_initializer: a program has built its own worker, and has not said how to set up a child.
        keeps_connections: a child may keep its adapter's connections between jobs, when it holds no permit.
    """

    finder: str
    permits: Permits
    is_needed: Callable[[], bool]
    initializer: Initializer | None = None
    lacks_initializer: bool = False
    keeps_connections: bool = True
