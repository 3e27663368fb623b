"""Orbit's web console. Needs the `console` extra."""

from orbit.console.app import create_console, orbit_sections

__all__ = ["create_console", "orbit_sections"]
