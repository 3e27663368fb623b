"""Operator functions for bootstrap, credentials, queues and quotas (OPS-01, OPS-04, OPS-07).

A token is generated here and returned once; only its digest is stored (AUT-14). Every function needs a connection as a
member of `orbit_operator` (or the owner) and returns the JSON object that the command prints. Failures raise
OrbitError: `QUEUE_NOT_FOUND` for an unknown queue, and `VALIDATION_FAILED` for any other unknown object or an invalid
name, action or limit.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final, cast

from orbit.access.token import digest_of, new_token
from orbit.model.states import Action, Visibility
from orbit.store import administration as store

if TYPE_CHECKING:
    from orbit.store.database import Database

Members = dict[str, object]

TASK_ACTIONS: Final = (
    Action.TASKS_CREATE,
    Action.TASKS_READ,
    Action.TASKS_CANCEL,
    Action.TASKS_RESOLVE,
    Action.TASKS_WORK,
    Action.TASKS_INSPECT,
)
"""The default actions of a development credential."""
EVENT_ACTIONS: Final = (Action.EVENTS_MANAGE, Action.EVENTS_READ, Action.EVENTS_CONSUME)
"""The actions that `--event-access` adds; they are never granted implicitly (AUT-07)."""


async def bootstrap(
    database: Database,
    *,
    namespace: str,
    application: str,
    queues: Sequence[str],
    credential_name: str = "development",
    max_open_tasks: int | None = None,
    event_access: bool = False,
    visibility: Visibility | None = None,
) -> Members:
    """Create missing objects and issue a development credential for these queues; other credentials are unchanged."""
    token, sha256 = _token()
    actions = (*TASK_ACTIONS, *EVENT_ACTIONS) if event_access else TASK_ACTIONS
    body = await database.run(
        lambda connection: store.bootstrap(
            connection,
            namespace=namespace,
            application=application,
            queues=queues,
            credential_name=credential_name,
            token_sha256=sha256,
            actions=actions,
            max_open_tasks=max_open_tasks,
            visibility=visibility,
        )
    )
    return {**_members(body), "token": token}


async def issue_credential(
    database: Database,
    *,
    namespace: str | None = None,
    application: str,
    name: str,
    actions: Sequence[str],
    queues: Sequence[str] | None,
    expires_in_seconds: int | None = None,
    visibility: Visibility | None = None,
) -> Members:
    """Issue a credential, for all queues if `queues` is None.

    `namespace` may be omitted if the application name is unambiguous.
    """
    token, sha256 = _token()
    body = await database.run(
        lambda connection: store.issue_credential(
            connection,
            namespace=namespace,
            application=application,
            name=name,
            token_sha256=sha256,
            actions=actions,
            queues=queues,
            expires_in_seconds=expires_in_seconds,
            visibility=visibility,
        )
    )
    return {**_members(body), "token": token}


async def rotate_credential(
    database: Database, *, credential_id: str, grace_seconds: int = 0, rebind: bool = False
) -> Members:
    """Replace a credential; the old one expires after at most `grace_seconds`.

    Subscriptions stay with the old credential (AUT-09), unless `rebind` moves them in the same transaction.
    """
    token, sha256 = _token()
    body = await database.run(
        lambda connection: store.rotate_credential(
            connection, credential_id=credential_id, token_sha256=sha256, grace_seconds=grace_seconds, rebind=rebind
        )
    )
    return {**_members(body), "token": token}


async def revoke_credential(database: Database, *, credential_id: str) -> Members:
    """Revoke a credential: every transaction that starts afterwards is refused (AUT-12)."""
    return _members(
        await database.run(lambda connection: store.revoke_credential(connection, credential_id=credential_id))
    )


async def create_queue(
    database: Database,
    *,
    namespace: str,
    name: str,
    max_running: int | None = None,
    lease_seconds: int | None = None,
    backoff_seconds: int | None = None,
    backoff_seconds_max: int | None = None,
) -> Members:
    """Create a queue in an existing namespace; None selects the default limit (100 running, 60 s)."""
    return _members(
        await database.run(
            lambda connection: store.create_queue(
                connection,
                namespace=namespace,
                name=name,
                max_running=max_running,
                lease_seconds=lease_seconds,
                backoff_seconds=backoff_seconds,
                backoff_seconds_max=backoff_seconds_max,
            )
        )
    )


async def set_quota(
    database: Database, *, namespace: str | None = None, application: str, max_open_tasks: int | None
) -> Members:
    """Set how many open tasks an application may have; None for no limit (TSK-07)."""
    return _members(
        await database.run(
            lambda connection: store.set_quota(
                connection, namespace=namespace, application=application, max_open_tasks=max_open_tasks
            )
        )
    )


def _token() -> tuple[str, bytes]:
    token = new_token()
    digest = digest_of(token)
    if digest is None:
        raise AssertionError("a new token has the form of one")
    return token, digest.sha256


def _members(body: str) -> Members:
    return cast("Members", json.loads(body))
