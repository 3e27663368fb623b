"""`seapost redelivery`: manages redelivery jobs and their authorizations. `start_redelivery.py` starts them."""

import asyncio
import dataclasses
import shlex
from pathlib import Path
from typing import Annotated
from uuid import UUID

import typer
from pydantic.alias_generators import to_camel

from seapost.cli.job_problems import counted_doubts, exit_code, problem_lines, stored_problems
from seapost.model.redelivery import Problem, RedeliveryJob, RedeliveryOptions, left_out_lines
from seapost.runtime.cli.exit_codes import ExitCode
from seapost.runtime.cli.options import ActorOption, ConfigOption, DsnOption, JsonOption, LimitOption
from seapost.runtime.cli.output import Fields, Output, Table
from seapost.runtime.lifecycle.identity import actor_name
from seapost.runtime.operator.redelivery import Redelivery
from seapost.runtime.settings import load_settings

app = typer.Typer(help="Manage redeliveries: runs of redeliver, replay, reconcile and retire.", no_args_is_help=True)

_MOVED_IN_DOUBT = (
    "If the old inbox has stopped and its receipts are in this database, the move repeats no handler's writes. An "
    "effect or `prepare` can run again."
)

KeyArgument = Annotated[str, typer.Argument(metavar="KEY", help="The redelivery's idempotency key.")]
OnlyOption = Annotated[str | None, typer.Option("--destination", metavar="D", help="Only this destination.")]
BatchOption = Annotated[int, typer.Option("--batch-size", min=1, max=10_000, help="Events per transaction.")]
AuthorizationOption = Annotated[
    UUID | None,
    typer.Option(
        "--authorization",
        metavar="ID",
        help="From `redelivery authorize`; by default you authorize yourself for one hour.",
    ),
]


def client(dsn: str | None, config: Path | None, actor: str | None = None) -> Redelivery:
    """The client for a command's options."""
    return Redelivery(load_settings(file=config, flags={("database", "dsn"): dsn}), actor_name(actor))


def report(output: Output, jobs: Redelivery, job: RedeliveryJob) -> ExitCode:
    """Write the result of running a job."""
    destination = job.selection.get("destination")
    is_held = job.kind == "reconcile" and job.state == "finished" and asyncio.run(jobs.is_held(str(destination)))
    held = f"{destination} is suspended until `seapost destination reconcile {destination}` compares all its events."
    following = "resume" if job.state == "running" else "show"
    is_in_vain = (job.kind, job.state, job.processed) == ("retire", "finished", 0)
    stored = job.preview | {"problems": job.preview.get("problems", {}) | (doubts := _not_stopped(jobs, job))}
    output.emit(
        {"preview": job.preview, "job": _document(job), "held": is_held, "notStopped": doubts},
        *left_out_lines(job.preview.get("skipped", {})),
        *problem_lines(stored),
        *([_MOVED_IN_DOUBT] if "moveTo" in job.selection and "unanswered" in doubts else []),
        f"next: seapost redelivery {following} {shlex.quote(job.idempotency_key)}",
        "Nothing was retired." if is_in_vain else f"{_done(jobs, job)}{_ending(job)}.",
        *([held] if is_held else []),
    )
    if job.state != "finished":
        return ExitCode.PARTIAL
    code = exit_code(job.preview, counted_doubts(job.selection, doubts))
    return code or (ExitCode.PARTIAL if is_held else ExitCode.DONE)


def _done(jobs: Redelivery, job: RedeliveryJob) -> str:
    if "moveTo" not in job.selection:
        return f"{job.processed} deliveries {'retired' if job.kind == 'retire' else 'queued'}"
    outcomes = asyncio.run(jobs.outcomes(job.idempotency_key))
    moved = sum(count for status, count in outcomes.items() if status != "retired")
    rest = f", and {job.processed - moved} already handled or sent there" if moved < job.processed else ""
    return f"{moved} deliveries moved{rest}"


def _ending(job: RedeliveryJob) -> str:
    """Avoids "finished", which reads as if the queued jobs had run."""
    if job.state != "finished":
        return " so far; more remain" if job.state == "running" else " before the redelivery was cancelled"
    return "; a worker takes them from here" if job.processed and job.kind != "retire" else ""


def _not_stopped(jobs: Redelivery, job: RedeliveryJob) -> dict[str, object]:
    """The deliveries of a retirement that the consumer may have applied all the same, as a preview's problems."""
    missed = job.preview.get("total", 0) - job.processed if (job.kind, job.state) == ("retire", "finished") else 0
    return stored_problems(
        not_retired=Problem(missed, []) if missed > 0 else None,
        unanswered=asyncio.run(jobs.unanswered(job)),
        delivered_before=asyncio.run(jobs.delivered_before(job)),
    )


@app.command("list")
def list_(
    limit: LimitOption = 50, dsn: DsnOption = None, config: ConfigOption = None, as_json: JsonOption = False
) -> ExitCode:
    """List redeliveries: running ones first, then the newest."""
    jobs = asyncio.run(client(dsn, config).jobs(limit=limit))
    Output(as_json=as_json).emit({"jobs": [_document(job) for job in jobs]}, _table(*jobs))
    return ExitCode.DONE


@app.command()
def show(key: KeyArgument, dsn: DsnOption = None, config: ConfigOption = None, as_json: JsonOption = False) -> ExitCode:
    """Show a redelivery, and how many of its deliveries are queued, acknowledged, quarantined or retired."""
    jobs = client(dsn, config)
    job, outcomes = asyncio.run(jobs.job(key)), asyncio.run(jobs.outcomes(key))
    Output(as_json=as_json).emit(
        {"job": _document(job), "outcomes": outcomes},
        _table(job),
        Fields({**job.selection, "previewed": job.preview.get("total"), **outcomes}),
    )
    return ExitCode.DONE


@app.command()
def resume(
    key: KeyArgument,
    authorization: AuthorizationOption = None,
    batch_size: BatchOption = 1_000,
    actor: ActorOption = None,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Continue an interrupted redelivery after its last committed batch."""
    output, jobs, options = Output(as_json=as_json), client(dsn, config, actor), RedeliveryOptions(batch_size)
    with output.progress("resuming") as advance:
        job = asyncio.run(jobs.resume(key, authorization=authorization, options=options, progress=advance))
    return report(output, jobs, job)


@app.command()
def cancel(
    key: KeyArgument,
    actor: ActorOption = None,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Stop a redelivery permanently. Deliveries that it has queued are still delivered."""
    job = asyncio.run(client(dsn, config, actor).cancel(key))
    Output(as_json=as_json).emit({"job": _document(job)}, _table(job))
    return ExitCode.DONE


@app.command()
def authorize(
    operator: Annotated[str, typer.Argument(metavar="OPERATOR", help="The operator's name, as given in --actor.")],
    case: Annotated[str, typer.Option("--case", metavar="ID", help="The incident or ticket.")],
    destination: OnlyOption = None,
    minutes: Annotated[int, typer.Option("--minutes", min=1, max=1_440, help="How long it is valid.")] = 60,
    actor: ActorOption = None,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Allow an operator to run redeliveries for one case, and print the authorization's ID."""
    jobs = client(dsn, config, actor)
    granted = asyncio.run(jobs.authorize(operator, case=case, destination=destination, valid_seconds=minutes * 60))
    Output(as_json=as_json).emit({"authorizationId": granted}, str(granted))
    return ExitCode.DONE


@app.command()
def revoke(
    authorization: Annotated[UUID, typer.Argument(metavar="ID", help="The authorization's ID.")],
    actor: ActorOption = None,
    dsn: DsnOption = None,
    config: ConfigOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """End an authorization early. Its redeliveries stop before their next batch."""
    asyncio.run(client(dsn, config, actor).revoke(authorization))
    Output(as_json=as_json).emit({"authorizationId": authorization, "revoked": True}, f"{authorization} is revoked.")
    return ExitCode.DONE


def _document(job: RedeliveryJob) -> dict[str, object]:
    return {to_camel(name): value for name, value in dataclasses.asdict(job).items()}


def _table(*jobs: RedeliveryJob) -> Table:
    return Table(
        ("key", "kind", "state", "deliveries", "case", "operator", "started"),
        [(j.idempotency_key, j.kind, j.state, j.processed, j.case_id, j.started_by, j.started_at) for j in jobs],
    )
