"""`oceanway timeline`: the operations record of one run, looked up by an exact identifier."""

from enum import StrEnum
from typing import Annotated, Any, cast

import typer

from oceanway.cli.exit_codes import ExitCode
from oceanway.cli.options import ConfigOption, JsonOption
from oceanway.installation.layout import Database, Kind, process_of
from oceanway.installation.settings import Settings, load_settings
from oceanway.upkeep import store
from seapost.errors import InvalidSetting
from seapost.internal import Block, Fields, Output, RoleTimeouts, SessionOptions, Table, connect, part_dsn

LOOKING = RoleTimeouts(10.0, 5.0, 10.0)
"""A read-only command has shorter timeouts than any worker (F83)."""


NOTHING = "no operation matches this identifier"
IN_WINDOW = "this is a call; it shares the run of its spending window"
NOT_POSTED = "this is a call; it has no timeline until its spending window is posted"


class Identifier(StrEnum):
    """The kinds of identifier that can be looked up."""

    RUN = "run"
    RESERVATION = "reservation"
    ACCOUNT = "account"
    STEP = "step"
    ATTEMPT = "attempt"
    DIMENSION = "dimension"
    FENCE = "fence"
    CASE = "case"
    EVENT = "event"


class Audience(StrEnum):
    """The audiences that a timeline can be shown for."""

    OPERATOR = "operator"
    SUPPORT = "support"
    AUDITOR = "auditor"


def timeline(
    kind: Annotated[Identifier, typer.Argument(metavar="KIND", help=f"One of {', '.join(Identifier)}.")],
    value: Annotated[str, typer.Argument(metavar="IDENTIFIER", help="The complete identifier.")],
    audience: Annotated[
        Audience,
        typer.Option("--as", metavar="ROLE", help=f"Show only the fields visible to this role: {', '.join(Audience)}."),
    ] = Audience.AUDITOR,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Show the event timeline of each operation with the given identifier.

    The identifier must match exactly; searching and listing are not supported. For a call of the API, it shows the
    run of the call's spending window.
    """
    from oceanway.pipeline.operations import queries  # noqa: PLC0415 - for this command alone

    settings = load_settings(config)
    dsn = settings.process_dsn(process_of(Kind.DRIVE, Database.CORE.value))
    output, by, reader = Output(as_json=as_json), queries.IdentifierKind(kind.value), queries.Audience(audience.value)
    with connect(part_dsn(dsn, "timeline", program="oceanway"), SessionOptions(LOOKING), autocommit=True) as connection:
        found = queries.find(connection, by, value, reader)
        if not found.operations and kind is Identifier.RUN and (call := _window_of(settings, value, output)):
            window, is_posted = call
            if window and is_posted:
                found = queries.find(connection, by, window, reader)
            output.note(f"oceanway: {IN_WINDOW if is_posted else NOT_POSTED}")
    document = {"operations": list(found.operations), "truncated": found.truncated}
    blocks = [block for operation in found.operations for block in _blocks(operation)]
    output.emit(document, *(blocks or [NOTHING]))
    return ExitCode.DONE if found.operations else ExitCode.NOT_FOUND


def _window_of(settings: Settings, call_id: str, output: Output) -> store.Window | None:
    """Raises if billing is unreachable. Settings with only core's login still serve the timelines of whole runs."""
    try:
        with store.session(settings, Kind.AUDIT, Database.BILLING) as billing:
            return store.window_of(billing, call_id)
    except InvalidSetting as error:
        output.note(f"oceanway: calls of the API were not searched: {error}")
        return None


def _blocks(operation: dict[str, Any]) -> list[Block]:
    """The plain fields of an operation, those one level down included, then each list of records as a table."""
    plain: dict[str, object] = {}
    tables: list[Block] = []
    for name, value in operation.items():
        match value:
            case dict():
                plain |= {f"{name}.{key}": below for key, below in cast("dict[str, object]", value).items()}
            case [dict(), *_]:
                tables.append(_table(name, cast("list[dict[str, object]]", value)))
            case _:
                plain[name] = value
    return [Fields(plain), *tables]


def _table(title: str, records: list[dict[str, object]]) -> Table:
    columns = tuple(dict.fromkeys(key for record in records for key in record))
    return Table(columns, [[record.get(key) for key in columns] for record in records], title)
