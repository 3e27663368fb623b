"""HTTP and in-process transports, which send deliveries to a consumer and return one outcome for each."""

import lazy_loader

from seapost.model.extras import naming_extra as _naming_extra

__getattr__, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)  # pyright: ignore[reportUnknownVariableType]
__getattr__ = _naming_extra(__getattr__, "remote")  # pyright: ignore[reportUnknownArgumentType]
