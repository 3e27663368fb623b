"""The consumer side: runs handlers, commits their changes together with a receipt, and looks up receipts.

Start with `inbox`, which declares the functions, and `receiving/receive`, which takes a dispatcher's request.
"""

import lazy_loader

__getattr__, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)  # pyright: ignore[reportUnknownVariableType]
