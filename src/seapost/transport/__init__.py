"""HTTP and in-process transports, which send deliveries to a consumer and return one outcome for each."""

import lazy_loader

__getattr__, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)  # pyright: ignore[reportUnknownVariableType]
