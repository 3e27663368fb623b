"""Transactional outbox and inbox for PostgreSQL."""

import lazy_loader

from seapost import _compat as _compat  # first, so that its import hook sees the other modules

_find, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)  # pyright: ignore[reportUnknownVariableType]
_SUBPACKAGES = ("contracts", "database", "inbox", "model", "outbox", "projections", "store", "telemetry")
"""A program may use these and their modules after `import seapost` alone."""


def __getattr__(name: str) -> object:
    """Load all names of `__init__.pyi` at the first use of one, so that no later call waits for an import."""
    if name in __all__ or name in _SUBPACKAGES:
        globals().update({one: _find(one) for one in __all__})  # pyright: ignore[reportUnknownArgumentType, reportUnknownVariableType]
    if name in globals():
        return globals()[name]
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
