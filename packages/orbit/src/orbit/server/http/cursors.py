"""Opaque pagination cursors (API-08, F49).

A cursor is the unique key of a page's last row plus an HMAC-SHA256 over that key, the list and its filters, keyed with
the digest of the caller's token. A cursor of another list, filter, caller or format therefore fails verification. A
caller who forges one can only select another position in its own list.
"""

import base64
import binascii
import hmac
import json
from datetime import UTC, datetime
from typing import Any, Final, cast

from orbit.access.token import TokenDigest
from orbit.model.codes import ErrorCode
from orbit.model.errors import OrbitError
from orbit.model.limits import SEQUENCE_MAX
from orbit.server.http.query import CURSOR_LENGTH_MAX

_FORM: Final = "orbit.cursor.v1"
_CODE_BYTES: Final = 16
_ID_LENGTH_MAX: Final = 64


class CursorScope:
    """The caller, list and filters to which a request's cursors are bound."""

    def __init__(self, token: TokenDigest, *parts: object) -> None:
        self._key = token.sha256
        self._parts = [_FORM, *parts]

    def write(self, *key: str | int) -> str:
        """The cursor that continues after the row with this key."""
        return base64.urlsafe_b64encode(self._code(list(key)) + _bytes(list(key))).decode().rstrip("=")

    def read(self, cursor: str) -> list[Any]:
        """Return the key in a cursor.

        Raises:
            OrbitError: INVALID_CURSOR if it was not issued for this scope.
        """
        try:
            if not cursor.isascii() or len(cursor) > CURSOR_LENGTH_MAX:
                raise ValueError(cursor)
            data = base64.b64decode(cursor + "=" * (-len(cursor) % 4), altchars=b"-_", validate=True)
            code, text = data[:_CODE_BYTES], data[_CODE_BYTES:]
            key = json.loads(text)
        except ValueError, binascii.Error, RecursionError:
            raise OrbitError(ErrorCode.INVALID_CURSOR) from None
        if not isinstance(key, list) or not hmac.compare_digest(code, self._code(cast("list[Any]", key))):
            raise OrbitError(ErrorCode.INVALID_CURSOR)
        return cast("list[Any]", key)

    def _code(self, key: list[Any]) -> bytes:
        return hmac.digest(self._key, _bytes([*self._parts, key]), "sha256")[:_CODE_BYTES]


def read_time_key(scope: CursorScope, cursor: str) -> tuple[datetime, str]:
    """Return the key (time and ID) from the cursor of a list in creation order."""
    key = scope.read(cursor)
    match key:
        case [str(at), str(row_id)] if len(row_id) <= _ID_LENGTH_MAX and row_id.isprintable():
            try:
                return datetime.fromisoformat(at).astimezone(UTC), row_id
            except ValueError, OverflowError:
                pass
        case _:
            pass
    raise OrbitError(ErrorCode.INVALID_CURSOR)


def read_sequence_key(scope: CursorScope, cursor: str) -> int:
    """Return the key from the cursor of a list in sequence order."""
    match scope.read(cursor):
        case [int(sequence)] if not isinstance(sequence, bool) and 0 <= sequence <= SEQUENCE_MAX:
            return sequence
        case _:
            raise OrbitError(ErrorCode.INVALID_CURSOR)


def _bytes(value: list[Any]) -> bytes:
    return json.dumps(value, separators=(",", ":"), ensure_ascii=True).encode()
