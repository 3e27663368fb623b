"""Sets up the namespace and credential of `orbit dev`."""

from collections.abc import Sequence
from typing import Final

from orbit.access import administration
from orbit.access.token import digest_of
from orbit.model.codes import ErrorCode
from orbit.model.errors import OrbitError
from orbit.model.states import Action
from orbit.store import operator
from orbit.store.database import Database

NAME: Final = "dev"


async def prepare(database: Database, queues: Sequence[str], saved_token: str) -> str:
    """Create what is missing and return a token. The saved one is reused while valid, since it owns subscriptions."""
    known = {one["name"] for one in await operator.list_objects(database, "queues") if one["namespace"] == NAME}
    if not known.issuperset(queues):
        made = await administration.bootstrap(
            database, namespace=NAME, application=NAME, queues=queues, credential_name="setup", visibility="all"
        )
        await administration.revoke_credential(database, credential_id=str(made["credential_id"]))
    if await _is_valid(database, saved_token):
        return saved_token
    issued = await administration.issue_credential(
        database, namespace=NAME, application=NAME, name=NAME, actions=tuple(Action), queues=None, visibility="all"
    )
    return str(issued["token"])


async def _is_valid(database: Database, token: str) -> bool:
    if (digest := digest_of(token)) is None:
        return False
    try:
        await database.call("select orbit.access_check_v1(%s, 'tasks:read')", digest.sha256)
    except OrbitError as error:
        return error.code is not ErrorCode.UNAUTHENTICATED
    return True
