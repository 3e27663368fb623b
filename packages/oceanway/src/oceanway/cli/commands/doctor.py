"""`oceanway doctor`: checks the schemas, the data and the server of every database."""

import asyncio

from oceanway.cli.exit_codes import ExitCode
from oceanway.cli.options import ConfigOption, JsonOption
from oceanway.installation.doctor import examine_database
from oceanway.installation.layout import Database
from oceanway.installation.settings import load_settings
from oceanway.runtime.composition import trees_of
from seapost.internal import AuditOption, Block, Output, examination_blocks


def doctor(audit: AuditOption = True, config: ConfigOption = None, as_json: JsonOption = False) -> ExitCode:
    """Check every database for schema drift, data damaged by a restore, and unsafe server settings.

    Connects as `oceanway init` does and changes nothing. Exits with 7 on any finding other than a warning.
    """
    settings = load_settings(config)
    schemas: list[dict[str, object]] = []
    blocks: list[Block] = []
    for database in Database:
        dsn, prefix = settings.dsn(database), settings.trust.login_prefix
        found = asyncio.run(examine_database(dsn, database, trees_of(database), login_prefix=prefix, data=audit))
        for schema, examination in found.items():
            schemas.append({"database": database, "schema": schema, **examination.to_json()})
            blocks += [f"database {database}, schema {schema}", *examination_blocks(examination), ""]
    is_clean = all(one["clean"] for one in schemas)
    troubled = ", ".join(f"{one['database']}/{one['schema']}" for one in schemas if not one["clean"])
    verdict = "Healthy: found no problem in any database." if is_clean else f"Needs attention: {troubled}."
    Output(as_json=as_json).emit({"clean": is_clean, "schemas": schemas}, verdict, "", *blocks)
    return ExitCode.DONE if is_clean else ExitCode.CHECK_FAILED
