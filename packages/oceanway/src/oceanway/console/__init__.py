"""OceanWay's web console. Needs the `server` extra."""

from oceanway.contracts.extras import needs

try:
    from oceanway.console.app import create_console
except ModuleNotFoundError as error:
    raise ModuleNotFoundError(needs("OceanWay's console", "server"), name=error.name) from error

__all__ = ["create_console"]
