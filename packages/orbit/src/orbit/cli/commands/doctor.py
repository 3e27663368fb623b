"""`orbit doctor`: checks the schema, the data and the server."""

import asyncio

from orbit.cli.exit_codes import ExitCode
from orbit.cli.options import DsnOption, JsonOption, dsn_of
from orbit.store.schema import orbit_tree
from seapost.internal import AuditOption, Examination, Output, connect_async, examination_blocks, examine, part_dsn


def doctor(audit: AuditOption = True, dsn: DsnOption = None, as_json: JsonOption = False) -> ExitCode:
    """Check for schema drift, data damaged by a restore, and unsafe server settings.

    Changes nothing. Exits with 7 on any finding other than a warning.
    """

    async def look() -> Examination:
        async with await connect_async(part_dsn(dsn_of(dsn), "doctor", program="orbit"), autocommit=True) as connection:
            return await examine(
                connection, tree=orbit_tree(), batch=0, data=audit, post_command="orbit migrate up --post"
            )

    examination = asyncio.run(look())
    document = examination.to_json()
    document["role_mode"] = document.pop("roleMode")
    Output(as_json=as_json).emit(document, *examination_blocks(examination))
    return ExitCode.DONE if examination.is_clean else ExitCode.CHECK_FAILED
