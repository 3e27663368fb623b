"""Aliases for `tests/compat`, which also runs against the released tree. The kit is in `tests/orbit/kit`."""

from seapost.model.aliases import alias_modules

__path__: list[str] = []
alias_modules({f"{__name__}.{name}": f"tests.orbit.kit.{name}" for name in ("database", "server")})
