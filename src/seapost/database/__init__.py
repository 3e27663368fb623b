"""PostgreSQL access: connection pools, migrations, LISTEN, the embedded server and SQLSTATE mapping."""

import lazy_loader

__getattr__, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)  # pyright: ignore[reportUnknownVariableType]
