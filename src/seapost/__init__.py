"""Transactional outbox and inbox for PostgreSQL."""

import lazy_loader

_find, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)  # pyright: ignore[reportUnknownVariableType]
_ON_DEMAND = ("Projection", "WebhookEndpoint")  # most processes have neither, and each brings a package


def __getattr__(name: str) -> object:
    """Load the names of `__init__.pyi` at the first use of one, so that no later call waits for an import."""
    if name in __all__:
        wanted = (one for one in __all__ if one == name or one not in _ON_DEMAND)  # pyright: ignore[reportUnknownVariableType]
        globals().update({one: _find(one) for one in wanted})  # pyright: ignore[reportUnknownArgumentType, reportUnknownVariableType]
    if name in globals():
        return globals()[name]
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
