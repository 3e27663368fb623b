"""Transactional outbox and inbox for PostgreSQL."""

import lazy_loader

_find, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)  # pyright: ignore[reportUnknownVariableType]


def __getattr__(name: str) -> object:
    """Load all names of `__init__.pyi` at the first use of one, so that no later call waits for an import."""
    if name in __all__:
        globals().update({one: _find(one) for one in __all__})  # pyright: ignore[reportUnknownArgumentType, reportUnknownVariableType]
    if name in globals():
        return globals()[name]
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
