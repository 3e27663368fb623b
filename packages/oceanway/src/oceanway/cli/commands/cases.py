"""`oceanway case` and `oceanway late`: operators' decisions about cases.

Every lookup uses an exact identifier. These commands post no money. They record the chain of decisions, whose last step
writes a signed grant to a file for `oceanway apply`.
"""

from __future__ import annotations

import json
import os
from collections.abc import Generator
from contextlib import contextmanager
from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer
from psycopg import Connection

from oceanway.cli.exit_codes import ExitCode
from oceanway.cli.options import ConfigOption, JsonOption
from oceanway.installation.layout import COMMAND_GATEWAY, Database, Kind, process_of
from oceanway.installation.settings import load_settings
from seapost.internal import Fields, Output

if TYPE_CHECKING:
    from oceanway.contracts.facts.resolution import InvestigationEvidenceReference

CaseArgument = Annotated[str, typer.Argument(metavar="CASE", help="Full case reference.")]
KeyOption = Annotated[
    Path | None,
    typer.Option("--key", metavar="FILE", help="Private key for grants (PEM); by default the generated one."),
]
WorkloadOption = Annotated[
    str, typer.Option("--workload", help="Service identity (token subject) that will apply the grant.")
]
OutOption = Annotated[
    Path, typer.Option("--out", metavar="FILE", help="Grant file to create, with mode 0600; must not exist.")
]
ActorOption = Annotated[str, typer.Option("--actor", help="Operator performing this action.")]

case_app = typer.Typer(
    name="case", help="Resolve cases in which conflicting records block a run's bill.", no_args_is_help=True
)
late_app = typer.Typer(
    name="late", help="Charge or waive late charges that an account could not cover.", no_args_is_help=True
)


@case_app.command("preview")
def case_preview(case_ref: CaseArgument, config: ConfigOption = None, as_json: JsonOption = False) -> ExitCode:
    """Show a case and the effect of resolving it."""
    from oceanway.pipeline.operations import commands  # noqa: PLC0415 - for this command alone

    with _session(config) as connection:
        shown = asdict(commands.preview(connection, case_ref))
    Output(as_json=as_json).emit(shown, Fields(shown))
    return ExitCode.DONE


@case_app.command("request")
def case_request(
    case_ref: CaseArgument,
    actor: ActorOption,
    reference: Annotated[
        list[str],
        typer.Option("--reference", metavar="TYPE:REFERENCE", help="Reference to the investigation; repeatable."),
    ],
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Request re-evaluation of an open case."""
    from oceanway.pipeline.operations import commands  # noqa: PLC0415 - for this command alone

    with _session(config) as connection:
        made = commands.request_resolution(connection, case_ref, actor=actor, references=_references(reference))
    return _done(made.quad().ref, as_json=as_json)


@case_app.command("approve")
def case_approve(
    case_ref: CaseArgument,
    actor: ActorOption,
    seen: Annotated[
        str,
        typer.Option(
            "--decision-digest", "--seen", metavar="DIGEST", help="Decision digest shown by `oceanway case preview`."
        ),
    ],
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Approve a request made by a different operator."""
    from oceanway.pipeline.operations import commands  # noqa: PLC0415 - for this command alone

    with _session(config) as connection:
        decision = commands.preview(connection, case_ref).decision
        if decision.digest != seen:
            raise typer.BadParameter(
                "must match the case's current decision digest; run `oceanway case preview` again",
                param_hint="--decision-digest",
            )
        made = commands.approve(connection, case_ref, approver=actor, seen=decision)
    return _done(made.quad().ref, as_json=as_json)


@case_app.command("resolve")
def case_resolve(
    case_ref: CaseArgument,
    out: OutOption,
    key: KeyOption = None,
    workload: WorkloadOption = COMMAND_GATEWAY,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Sign an approved resolution for `oceanway apply`.

    Records the decision, then writes a single-use authorization (grant) and its supporting documents to a new file.
    """
    from oceanway.pipeline.operations import commands  # noqa: PLC0415 - for this command alone

    with _session(config) as connection:
        commands.prepare_candidate(connection, case_ref)
        commands.decide(connection, case_ref, verdict="granted")
        granted = commands.mint_grant(connection, case_ref, key=_key(key, config), bound_workload=workload)
    documents = {
        "request": granted.request.to_json(),
        "candidate": granted.candidate.to_json(),
        "decision": granted.decision.to_json(),
        "grant": granted.token,
    }
    _write(out, documents)
    return _done(granted.grant.quad().ref, as_json=as_json)


@late_app.command("request")
def late_request(
    case_ref: CaseArgument,
    action: Annotated[
        str, typer.Argument(metavar="charge|waive", help="Debit the amount from the account, or write it off.")
    ],
    actor: ActorOption,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Request that a case's outstanding amount be charged or waived."""
    from oceanway.pipeline.operations import commands_late  # noqa: PLC0415 - for this command alone

    if action != "charge" and action != "waive":  # noqa: PLR1714 - narrows the type
        raise typer.BadParameter("must be charge or waive", param_hint="action")
    with _session(config) as connection:
        made = commands_late.request_command(connection, case_ref, action=action, actor=actor)
    return _done(made.quad().ref, as_json=as_json)


@late_app.command("approve")
def late_approve(
    case_ref: CaseArgument, actor: ActorOption, config: ConfigOption = None, as_json: JsonOption = False
) -> ExitCode:
    """Approve a charge or waiver requested by a different operator."""
    from oceanway.pipeline.operations import commands_late  # noqa: PLC0415 - for this command alone

    with _session(config) as connection:
        made = commands_late.approve(connection, case_ref, approver=actor)
    return _done(made.quad().ref, as_json=as_json)


@late_app.command("grant")
def late_grant(
    case_ref: CaseArgument,
    out: OutOption,
    key: KeyOption = None,
    workload: WorkloadOption = COMMAND_GATEWAY,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Sign an approved charge or waiver for `oceanway apply`.

    Writes the command and its single-use authorization (grant) to a new file.
    """
    from oceanway.pipeline.operations import commands_late  # noqa: PLC0415 - for this command alone

    with _session(config) as connection:
        granted = commands_late.mint_grant(connection, case_ref, key=_key(key, config), bound_workload=workload)
    _write(out, {"command": granted.command.to_json(), "grant": granted.token})
    return _done(granted.grant.quad().ref, as_json=as_json)


@contextmanager
def _session(config: Path | None) -> Generator[Connection[Any]]:
    """Open a transaction with the role for operators' decisions and queries."""
    from seapost.internal import connect, part_dsn  # noqa: PLC0415 - only for commands that connect

    settings = load_settings(config)
    dsn = settings.process_dsn(process_of(Kind.DRIVE, Database.CORE.value))
    with connect(part_dsn(dsn, "operator", program="oceanway")) as connection:
        yield connection


def _references(stated: list[str]) -> list[InvestigationEvidenceReference]:
    from oceanway.contracts.facts.resolution import InvestigationEvidenceReference as Reference  # noqa: PLC0415

    pairs = sorted(one.partition(":")[::2] for one in stated)
    return [
        Reference(reference_type=kind, reference_schema_version="1", reference=reference)  # pyright: ignore[reportArgumentType] - checked by the contract
        for kind, reference in pairs
    ]


def _key(path: Path | None, config: Path | None) -> Any:  # noqa: ANN401 - a private key
    from oceanway.installation.grant_keys import GRANTS  # noqa: PLC0415 - for grants alone
    from oceanway.installation.keys import private_key  # noqa: PLC0415 - for grants alone
    from seapost.internal import load_private_key  # noqa: PLC0415 - for grants alone

    return load_private_key(path.read_bytes()) if path else private_key(load_settings(config).trust.source, GRANTS)


def _write(path: Path, documents: dict[str, Any]) -> None:
    """Create a new file that only its owner can read, because an unexpired grant is a secret."""
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    with os.fdopen(descriptor, "w", encoding="utf-8") as file:
        json.dump(documents, file)


def _done(reference: str, *, as_json: bool) -> ExitCode:
    Output(as_json=as_json).emit({"reference": reference}, Fields({"reference": reference}))
    return ExitCode.DONE
