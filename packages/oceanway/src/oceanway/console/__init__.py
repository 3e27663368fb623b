"""OceanWay's web console. Needs the `console` extra."""

from oceanway.console.app import create_console

__all__ = ["create_console"]
