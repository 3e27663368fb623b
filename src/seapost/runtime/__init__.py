"""Run and operate Seapost from Python. `__init__.pyi` declares the public names, which load on first use."""

import lazy_loader

from seapost.model.extras import naming_extra as _naming_extra

__getattr__, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)  # pyright: ignore[reportUnknownVariableType]
__getattr__ = _naming_extra(__getattr__, "server")  # pyright: ignore[reportUnknownArgumentType]
