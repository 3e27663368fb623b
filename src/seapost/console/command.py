"""Options of the commands that serve a console. Importable without the `console` extra."""

from typing import Annotated, Final

import typer

from seapost.model.extras import require_extras

PORT: Final = 8470

HostOption = Annotated[str, typer.Option("--host", metavar="ADDRESS", help="Address to listen on.")]
PortOption = Annotated[int, typer.Option("--port", min=0, max=65_535, help="Port to listen on; 0 picks a free one.")]
AllowHostOption = Annotated[
    list[str] | None,
    typer.Option("--allow-host", metavar="NAME", help="Host name that browsers use, besides localhost. Repeatable."),
]
PrefixOption = Annotated[
    str, typer.Option("--prefix", metavar="PATH", help="Path under which a reverse proxy publishes the console.")
]
ActionsOption = Annotated[bool, typer.Option("--allow-actions", help="Allow changes from the console.")]
PayloadsOption = Annotated[bool, typer.Option("--allow-payloads", help="Let the console show payloads.")]


def require_extra() -> None:
    """Raise `InvalidSetting` unless the console's libraries are installed."""
    require_extras("The console", "console")
