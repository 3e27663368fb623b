"""Orbit's web console. Needs the `server` extra."""

from orbit.model.extras import needs_server

try:
    from orbit.console.app import create_console, orbit_sections
except ModuleNotFoundError as error:
    raise ModuleNotFoundError(needs_server("Orbit's console"), name=error.name) from error

__all__ = ["create_console", "orbit_sections"]
