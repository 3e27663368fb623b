"""Validates the text of a task input or result before it is sent to the database (SRC-19, SRC-20)."""

from orbit.model.codes import ErrorCode
from orbit.model.errors import OrbitError
from orbit.model.exact_json import is_deeper, raw_members
from orbit.model.limits import JSON_DEPTH_MAX, RESULT_BYTES_MAX


def checked_text(text: str, too_large: ErrorCode) -> str:
    """Return the exact text of one JSON value, without surrounding white space.

    Raises:
        OrbitError: `too_large` above 1,048,576 bytes; MALFORMED_REQUEST unless the text is one JSON value in UTF-8,
            nested at most 256 levels deep.
    """
    try:
        members = raw_members('{"value":' + text + "}")
        exact = members["value"]
        size = len(exact.encode())
    except ValueError:
        raise OrbitError(ErrorCode.MALFORMED_REQUEST, "the text must be a single JSON value in UTF-8") from None
    if len(members) > 1 or is_deeper(exact):
        raise OrbitError(
            ErrorCode.MALFORMED_REQUEST,
            f"the text must be a single JSON value nested at most {JSON_DEPTH_MAX} levels deep",
        )
    if size > RESULT_BYTES_MAX:
        raise OrbitError(too_large, f"the text must be at most {RESULT_BYTES_MAX} bytes, not {size}")
    return exact
