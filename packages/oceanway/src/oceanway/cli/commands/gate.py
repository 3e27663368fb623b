"""`oceanway gate` switches case creation on and off; `oceanway apply` submits a signed grant to billing."""

import json
from collections.abc import Generator
from contextlib import contextmanager
from pathlib import Path
from typing import Annotated, Any, cast

import typer
from psycopg import Connection

from oceanway.cli.exit_codes import ExitCode
from oceanway.cli.options import ConfigOption, JsonOption
from oceanway.installation.layout import COMMAND_GATEWAY, Database, Kind, process_of
from oceanway.installation.settings import load_settings
from seapost.errors import InvalidSetting
from seapost.internal import Fields, Output

FILE_BYTES_MAX = 1_000_000

ActorOption = Annotated[str, typer.Option("--actor", help="Operator performing this action.")]

gate_app = typer.Typer(
    name="gate", help="Control the feature gate that opens cases for billing conflicts.", no_args_is_help=True
)


@gate_app.command("show")
def gate_show(config: ConfigOption = None, as_json: JsonOption = False) -> ExitCode:
    """Show whether the feature gate is open.

    While it is closed, billing retries a run with conflicting records instead of opening a case.
    """
    from oceanway.pipeline.billing import store_finalization as store  # noqa: PLC0415 - for this command alone

    with _billing(config, administrator=True) as connection:
        state = store.read_gate(connection)
    shown = {"enabled": state.enabled, "command_chain": sorted(state.command_chain)}
    Output(as_json=as_json).emit(shown, Fields({"gate": "open" if state.enabled else "closed"}))
    return ExitCode.DONE


@gate_app.command("open")
def gate_open(actor: ActorOption, config: ConfigOption = None, as_json: JsonOption = False) -> ExitCode:
    """Enable case creation for billing conflicts.

    Running workers follow it without a restart. Resolve cases with `oceanway case`.
    """
    from oceanway.pipeline.billing.finalization.gate import open_gate  # noqa: PLC0415 - as above

    with _billing(config, administrator=True) as connection:
        open_gate(connection, actor=actor)
    Output(as_json=as_json).emit({"enabled": True}, Fields({"gate": "open"}))
    return ExitCode.DONE


@gate_app.command("close")
def gate_close(actor: ActorOption, config: ConfigOption = None, as_json: JsonOption = False) -> ExitCode:
    """Disable case creation for billing conflicts.

    Billing retries the affected runs instead. Open cases can still be resolved.
    """
    from oceanway.pipeline.billing.finalization.gate import close_gate  # noqa: PLC0415 - as above

    with _billing(config, administrator=True) as connection:
        close_gate(connection, actor=actor)
    Output(as_json=as_json).emit({"enabled": False}, Fields({"gate": "closed"}))
    return ExitCode.DONE


def apply(
    file: Annotated[Path, typer.Argument(metavar="FILE", help="Grant file written by `case resolve` or `late grant`.")],
    key: Annotated[
        Path | None,
        typer.Option("--public-key", metavar="FILE", help="Accept only this one of the registered keys (PEM)."),
    ] = None,
    workload: Annotated[
        str, typer.Option("--workload", help="Service identity to authenticate as; needs its private key.")
    ] = COMMAND_GATEWAY,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Apply a signed case resolution, charge or waiver in billing.

    The grant must be signed with a key that `oceanway init` registered, and issued to the calling workload.
    A grant is applied once. Repeating the command returns the original result.
    """
    from oceanway.installation import grant_keys  # noqa: PLC0415 - as above
    from oceanway.installation.keys import load_signer  # noqa: PLC0415 - as above
    from oceanway.pipeline.billing.grants import authenticate, caller_token  # noqa: PLC0415 - for this command alone

    documents, trust = _documents(file), load_settings(config).trust
    keys = grant_keys.load_grant_keys(trust.source)
    if key is not None:
        chosen = grant_keys.read_public_key(key)
        if chosen not in keys:
            raise InvalidSetting("--public-key: must be registered for grants; see `oceanway init --grant-key`.")
        keys = [chosen]
    token = caller_token(load_signer(trust.source, workload, issuer=trust.issuer), documents["grant"])
    caller = authenticate(grant_keys.load_presenters(trust.source, issuer=trust.issuer), token, documents["grant"])
    with _billing(config) as connection:
        fact = (
            _apply_late(connection, documents, caller, keys)
            if "command" in documents
            else _apply_resolution(connection, documents, caller, keys)
        )
    Output(as_json=as_json).emit(fact.to_json(), Fields({"applied": fact.quad().ref}))
    return ExitCode.DONE


def _apply_resolution(connection: Connection[Any], documents: dict[str, Any], workload: str, keys: list[Any]) -> Any:  # noqa: ANN401
    from oceanway.contracts.facts import resolution  # noqa: PLC0415 - as above
    from oceanway.pipeline.billing.resolution.command import ResolutionCommand, apply_resolution  # noqa: PLC0415 - as above

    command = ResolutionCommand(
        resolution.FinalizationReconciliationRequest.decode(documents["request"]),
        resolution.FinalizationReconciliationCandidate.decode(documents["candidate"]),
        resolution.FinalizationReconciliationDecision.decode(documents["decision"]),
        documents["grant"],
    )
    return apply_resolution(connection, command, caller=workload, grant_keys=keys)


def _apply_late(connection: Connection[Any], documents: dict[str, Any], workload: str, keys: list[Any]) -> Any:  # noqa: ANN401
    from oceanway.contracts.facts.transitions import LateSettlementCommand  # noqa: PLC0415 - as above
    from oceanway.pipeline.billing.late_commands.command import LateCommand, apply_late_command  # noqa: PLC0415 - as above

    late = LateCommand(LateSettlementCommand.decode(documents["command"]), documents["grant"])
    return apply_late_command(connection, late, caller=workload, keys=keys)


def _documents(file: Path) -> dict[str, Any]:
    """Read the documents of a grant file. Raises `InvalidSetting` for any other file."""
    try:
        text = file.read_bytes()
        read: object = json.loads(text) if len(text) <= FILE_BYTES_MAX else None
    except OSError, ValueError:
        read = None
    documents = cast("dict[str, Any]", read) if isinstance(read, dict) else {}
    is_complete = set(documents) in ({"request", "candidate", "decision", "grant"}, {"command", "grant"})
    if not is_complete or not isinstance(documents["grant"], str):
        raise InvalidSetting(
            f"{file.name} must be a grant file written by `oceanway case resolve` or `oceanway late grant`."
        )
    return documents


@contextmanager
def _billing(config: Path | None, *, administrator: bool = False) -> Generator[Connection[Any]]:
    """Open a transaction in billing's database, with the application's login or the administrator's."""
    from seapost.internal import connect, part_dsn  # noqa: PLC0415 - only for commands that connect

    settings = load_settings(config)
    process = process_of(Kind.DRIVE, Database.BILLING.value)
    dsn = settings.dsn(Database.BILLING) if administrator else settings.process_dsn(process)
    with connect(part_dsn(dsn, "operator", program="oceanway")) as connection:
        yield connection
