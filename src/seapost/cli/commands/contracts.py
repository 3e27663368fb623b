"""`seapost contracts`: publish the contracts for other languages, and check the published vectors."""

from pathlib import Path
from typing import Annotated

import typer

from seapost.contracts.contract_set import kernel_contracts
from seapost.contracts.goldens import verify_goldens
from seapost.contracts.schema_export import export_json_schema
from seapost.contracts.typescript_export import export_typescript
from seapost.runtime.cli.exit_codes import ExitCode
from seapost.runtime.cli.options import JsonOption
from seapost.runtime.cli.output import Output, Table
from seapost.runtime.lifecycle.user_code import load_contracts

AppOption = Annotated[
    str | None,
    typer.Option(
        "--app",
        metavar="APP",
        help="module:attribute of an Application whose events and receipts to include, or of a ContractSet.",
    ),
]

app = typer.Typer(help="Export wire-format schemas and check their test vectors.", no_args_is_help=True)


@app.command()
def export(
    json_schema: Annotated[
        Path | None, typer.Option("--json-schema", metavar="DIR", help="Write one JSON Schema file per contract here.")
    ] = None,
    typescript: Annotated[
        Path | None, typer.Option("--typescript", metavar="DIR", help="Write TypeScript declarations here.")
    ] = None,
    application: AppOption = None,
    as_json: JsonOption = False,
) -> ExitCode:
    """Generate JSON Schema and TypeScript declarations from the runtime classes."""
    if json_schema is None and typescript is None:
        raise typer.BadParameter("Pass --json-schema DIR, --typescript DIR or both.")
    known = kernel_contracts() if application is None else load_contracts(application)
    written: list[Path] = []
    if json_schema is not None:
        written += export_json_schema(json_schema, known)
    if typescript is not None:
        written.append(export_typescript(typescript, known))
    Output(as_json=as_json).emit({"files": written}, *(str(path) for path in written))
    return ExitCode.DONE


@app.command()
def verify(as_json: JsonOption = False) -> ExitCode:
    """Check this release against every published test vector, byte for byte."""
    output = Output(as_json=as_json)
    with output.progress("checking vectors"):
        results = verify_goldens()
    broken = [result for result in results if result.problem is not None]
    output.emit(
        {
            "checked": len(results),
            "problems": [{"type": one.title, "case": one.case, "problem": one.problem} for one in broken],
        },
        *(
            [Table(("type", "case", "problem"), [(one.title, one.case, one.problem) for one in broken])]
            if broken
            else []
        ),
        f"{len(results) - len(broken)} of {len(results)} vectors match",
    )
    return ExitCode.DONE if results and not broken else ExitCode.CHECK_FAILED
