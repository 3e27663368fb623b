"""API keys. Only their SHA-256 digests are stored; 256 random bits need no slow hash."""

import re
import secrets
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum
from hashlib import sha256
from typing import Any

from psycopg import Connection

from oceanway.api.store import DEFAULT_TENANT, Names, call
from oceanway.contracts.errors import InvalidValue, NotFound


class Scope(StrEnum):
    """What a key may do."""

    READ = "read"
    METER = "meter"
    MANAGE = "manage"


@dataclass(frozen=True, slots=True)
class Key:
    """A stored key. Its ID is the part of the key before the dot. With `account` it has no `Scope`."""

    id: str
    tenant: str
    scopes: list[str]
    created_at: datetime
    revoked_at: datetime | None
    account: str | None = None


def create_key(connection: Connection[Any], tenant: str = DEFAULT_TENANT, scopes: Iterable[Scope] = Scope) -> str:
    """Create a key and return it. It cannot be read again."""
    key_id, key = _new_key(tenant)
    call(connection, "key_create_v1", key_id, digest(key), tenant, sorted({scope.value for scope in scopes}))
    return key


def create_account_key(connection: Connection[Any], account: str, tenant: str = DEFAULT_TENANT) -> str:
    """Create a key that reads one account's balances, entries, calls and statements, and return it."""
    key_id, key = _new_key(tenant)
    if "/" in account:  # it would name another tenant's account
        raise InvalidValue("account", "must not contain /; give the tenant apart")
    if not call(connection, "account_balances_v1", Names(tenant).stored(account)):
        raise NotFound(f"account: {account} does not exist")
    call(connection, "key_create_for_account_v1", key_id, digest(key), tenant, account)
    return key


def _new_key(tenant: str) -> tuple[str, str]:
    if not re.fullmatch(r"[a-z0-9][a-z0-9_-]{0,62}", tenant):
        raise InvalidValue("tenant", "must be 1 to 63 lowercase letters, digits, hyphens or underscores")
    key_id = f"ow_{secrets.token_hex(6)}"
    return key_id, f"{key_id}.{secrets.token_urlsafe(32)}"


def find_key(connection: Connection[Any], key: str) -> Key | None:
    """The stored key, unless it is unknown or revoked."""
    return next((Key(**row) for row in call(connection, "key_find_v2", digest(key))), None)


def list_keys(connection: Connection[Any]) -> list[Key]:
    """All keys, oldest first."""
    return [Key(**row) for row in call(connection, "key_list_v2")]


def revoke_key(connection: Connection[Any], key_id: str) -> None:
    """Reject the key from the next request on."""
    if not call(connection, "key_revoke_v1", key_id)[0]["value"]:
        raise NotFound("No key has this ID; see `oceanway key list`.")


def digest(key: str) -> bytes:
    """What is stored of a key."""
    return sha256(key.encode()).digest()
