"""The web console, and the shell to which applications add pages. Needs the `console` extra."""

import lazy_loader

from seapost.model.extras import naming_extra as _naming_extra

__getattr__, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)  # pyright: ignore[reportUnknownVariableType]
__getattr__ = _naming_extra(__getattr__, "console")  # pyright: ignore[reportUnknownArgumentType]
