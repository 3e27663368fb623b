"""Parses a request body into its model, exact texts and fingerprint (API-04, SRC-19, SRC-20, IDM-10).

The body is split once into the exact text of each member. `result` and `input` remain text; the other members are
small, and are decoded individually and validated by the model. The precise reason for rejecting a body is determined
only after splitting has failed.
"""

import hashlib
import json
from collections import Counter
from dataclasses import dataclass, field
from decimal import Decimal
from typing import Any, Final, Never, cast

from pydantic import ValidationError

from orbit.model.codes import ErrorCode
from orbit.model.errors import OrbitError
from orbit.model.exact_json import DEPTH_AROUND_RESULT, is_deeper, raw_members
from orbit.model.limits import JSON_DEPTH_MAX, RESULT_BYTES_MAX
from orbit.wire.bodies import RAW_MEMBERS, RequestBody
from orbit.wire.problems import ERRORS_MAX

_INTEGER_DIGITS_MAX: Final = 4300
_POINTER_LENGTH_MAX: Final = 100
_CANONICAL: Final = json.JSONEncoder(sort_keys=True, separators=(",", ":"))


@dataclass(frozen=True, slots=True)
class Given[BodyT: RequestBody]:
    """A request body that was read.

    Attributes:
        body: the checked members.
        sent: the members as they were sent, before defaults.
    """

    body: BodyT
    sent: dict[str, Any] = field(repr=False)

    @property
    def fingerprint(self) -> str:
        """SHA-256 of what was sent, in lower-case hexadecimal digits (IDM-10). A confirmation needs none."""
        marks = {
            name: _sha256(value.encode()) if name in RAW_MEMBERS else value
            for name, value in self.sent.items()
            if name not in {"idempotency_key", "task_id"}  # a batch item has the fingerprint of the single request
        }
        return _sha256(_CANONICAL.encode(marks).encode())

    @property
    def equivalent_fingerprint(self) -> str:
        """A submission's fingerprint with the policy `unsafe` added or omitted; either repeats the other (IDM-10)."""
        sent = dict(self.sent)
        if "effect_policy" not in sent:
            sent["effect_policy"] = "unsafe"
        elif sent["effect_policy"] == "unsafe":
            del sent["effect_policy"]
        return Given(self.body, sent).fingerprint


def read_request[BodyT: RequestBody](model: type[BodyT], data: bytes) -> Given[BodyT]:
    """Parse a request body.

    Raises:
        OrbitError: MALFORMED_REQUEST if it is not UTF-8, not JSON or nested too deeply; RESULT_TOO_LARGE if a result or
            input exceeds 1 MiB; otherwise VALIDATION_FAILED, with `errors`.
    """
    members, fields = read_members(data), model.model_fields
    errors = [_unknown(name) for name in members if name not in fields][:ERRORS_MAX]
    values: dict[str, Any] = {}
    for name in fields.keys() & members.keys():
        member = members[name]
        if name in RAW_MEMBERS:
            values[name] = _exact(name, member)
        elif member[0] == '"' and "\\" not in member:
            values[name] = member[1:-1]
        elif member != "null":
            values[name] = _decoded(member)
    try:
        body = model.model_validate(values)
    except ValidationError as error:
        raise invalid(errors + _errors(error)) from None
    if errors:
        raise invalid(errors)
    return Given(body, values)


def read_members(data: bytes, *, around: int = DEPTH_AROUND_RESULT) -> dict[str, str]:
    """The exact text of each member of a body. Raises OrbitError unless it is one JSON object."""
    try:
        text = data.decode("utf-8")
    except UnicodeDecodeError:
        raise OrbitError(ErrorCode.MALFORMED_REQUEST, "The body is not valid UTF-8.") from None
    try:
        return raw_members(text, around=around)
    except ValueError, RecursionError:
        _refuse(text)


def invalid(errors: list[dict[str, str]], detail: str = "The request does not match its schema.") -> OrbitError:
    """VALIDATION_FAILED with what is wrong, member by member."""
    return OrbitError(ErrorCode.VALIDATION_FAILED, detail, errors=errors[:ERRORS_MAX])


def invalid_member(pointer: str, message: str) -> OrbitError:
    """VALIDATION_FAILED for one member, header or query parameter."""
    return invalid([{"pointer": pointer, "message": message}])


def _exact(name: str, member: str) -> str:
    if len(member.encode()) > RESULT_BYTES_MAX:
        raise OrbitError(ErrorCode.RESULT_TOO_LARGE, f"{name} must be at most {RESULT_BYTES_MAX} bytes.")
    if is_deeper(member):
        raise OrbitError(ErrorCode.MALFORMED_REQUEST, f"{name} must be nested at most {JSON_DEPTH_MAX} levels deep.")
    return member


def _decoded(member: str) -> Any:  # noqa: ANN401 - any JSON value
    try:
        return _DECODER.raw_decode(member)[0]
    except RecursionError:
        raise OrbitError(ErrorCode.MALFORMED_REQUEST, "The body is nested too deeply.") from None


def _integer(digits: str) -> int | Decimal:
    """Parse an integer. One too long for `int` exceeds every range here, and as a Decimal fails the type check."""
    return int(digits) if len(digits) <= _INTEGER_DIGITS_MAX else Decimal(digits)


_DECODER: Final = json.JSONDecoder(parse_int=_integer)


def _sha256(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()


def _unknown(name: str) -> dict[str, str]:
    return {"pointer": _pointer((name,)), "message": "unknown field"}


def _errors(error: ValidationError) -> list[dict[str, str]]:
    found = error.errors(include_url=False, include_context=False, include_input=False)
    return [{"pointer": _pointer(one["loc"]), "message": one["msg"]} for one in found]


def _pointer(location: tuple[int | str, ...]) -> str:
    parts = (str(part).encode("utf-8", "replace").decode() for part in location)
    pointer = "".join("/" + part.replace("~", "~0").replace("/", "~1") for part in parts)
    return pointer[:_POINTER_LENGTH_MAX]


def _refuse(text: str) -> Never:
    """Determine why `raw_members` rejected the text, and raise the matching error."""
    malformed = OrbitError(ErrorCode.MALFORMED_REQUEST, "The body must be a single JSON value.")
    if is_deeper(text, JSON_DEPTH_MAX + 2):
        raise OrbitError(ErrorCode.MALFORMED_REQUEST, "The body is nested too deeply.")
    pairs: list[list[tuple[str, object]]] = []

    def keep(found: list[tuple[str, object]]) -> None:
        pairs[:] = [found]  # the outermost object ends last

    try:
        value = cast(
            "object",
            json.loads(text, parse_int=str, parse_float=str, parse_constant=_no_number, object_pairs_hook=keep),
        )
    except ValueError, RecursionError:
        raise malformed from None
    if value is not None or not pairs:
        raise invalid_member("", "a JSON object is expected")
    doubled = [name for name, times in Counter(name for name, _ in pairs[0]).items() if times > 1]
    if not doubled:
        raise malformed
    raise invalid([{"pointer": _pointer((name,)), "message": "duplicate field"} for name in doubled])


def _no_number(token: str) -> Never:
    raise ValueError(token)
