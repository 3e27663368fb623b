"""The consumer side: runs handlers, commits their changes together with a receipt, and looks up receipts."""

import lazy_loader

__getattr__, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)  # pyright: ignore[reportUnknownVariableType]
