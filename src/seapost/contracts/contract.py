"""Base classes for contracts: immutable, strictly validated models with one canonical serialization."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator
from functools import lru_cache
from typing import TYPE_CHECKING, Any, ClassVar, Self, cast

from pydantic import BaseModel, ConfigDict, GetCoreSchemaHandler, ValidationError
from pydantic.alias_generators import to_camel
from pydantic_core import CoreSchema, ErrorDetails, to_jsonable_python

from seapost.contracts import strictness
from seapost.contracts.canonical import canonicalise, encode
from seapost.contracts.examination import JSONValue, escape, printable
from seapost.model.errors import ContractError

_RULES = {
    "extra_forbidden": "unknown_field",
    "missing": "missing_field",
    "literal_error": "not_in_enumeration",
    "union_tag_invalid": "unknown_branch",
    "union_tag_not_found": "missing_field",
    "string_pattern_mismatch": "pattern",
    "string_too_short": "length",
    "string_too_long": "length",
    "too_long": "length",
    "greater_than_equal": "range",
    "less_than_equal": "range",
}

if TYPE_CHECKING:
    _Base = BaseModel
else:

    class _Translating(type(BaseModel)):
        """Turns a constructor's validation error into a `ContractError`, so that users see one kind of error."""

        def __call__(cls, *arguments: Any, **fields: Any) -> object:
            try:
                return super().__call__(*arguments, **fields)
            except ValidationError as error:
                raise refusal(error, fields) from None

    class _Base(BaseModel, metaclass=_Translating):
        pass


class StrictModel(_Base):
    """A model that rejects unknown fields; see `strictness` for its other rules."""

    model_config: ClassVar[ConfigDict] = ConfigDict(
        strict=True,
        frozen=True,
        extra="forbid",
        allow_inf_nan=False,
        validate_by_name=True,
        validate_by_alias=True,
        ser_json_inf_nan="constants",
        hide_input_in_errors=True,
    )

    @classmethod
    def __get_pydantic_core_schema__(cls, source: type[BaseModel], handler: GetCoreSchemaHandler, /) -> CoreSchema:
        return strictness.tighten(handler(source))

    @classmethod
    def __pydantic_init_subclass__(cls, **kwargs: Any) -> None:
        super().__pydantic_init_subclass__(**kwargs)
        if cls.__pydantic_complete__:
            cls.ensure_strict()

    @classmethod
    def ensure_strict(cls) -> None:
        """Complete the class's schema, and raise `TypeError` if it contains a structure that is not strict."""
        cls.model_rebuild()
        for name in strictness.foreign_structures(cls.__pydantic_core_schema__, cls._nested_base()):
            message = f"{cls.__name__} contains {name}; nested structures must derive from EventPart or Contract"
            raise TypeError(message)

    @classmethod
    def _nested_base(cls) -> type[BaseModel]:
        """The class that nested structures must derive from."""
        return StrictModel

    @classmethod
    def decode(cls, document: bytes | str | dict[str, JSONValue]) -> Self:
        """Decode JSON text or a parsed JSON object, by JSON field names only.

        Validation depends only on the canonical value, not on its notation: `1.0` is an integer.

        Raises:
            CanonicalError, LimitExceeded: the document has no canonical form.
            ContractError: it violates this contract. The error has the pointer and rule of the first violation.
        """
        return cls._decode_value(*_read(document))

    @classmethod
    def _decode_value(cls, value: JSONValue, text: bytes) -> Self:
        """Decode a parsed value, given its canonical text."""
        try:
            return cls.__pydantic_validator__.validate_json(text, by_alias=True, by_name=False)
        except ValidationError as error:
            decoded = cls._decode_computed(value, error)
            if decoded is None:
                raise refusal(error, value) from None
            return decoded

    @classmethod
    def _decode_computed(cls, value: JSONValue, error: ValidationError) -> Self | None:
        """Read a document without the computed fields that pydantic writes and then rejects as unknown."""
        names = _computed_names(cls)
        if not names:
            return None
        problems = error.errors(include_url=False)
        unknown = {
            _pointer(one, value) for one in problems if one["type"] == "extra_forbidden" and one["loc"][-1] in names
        }
        rest = _without(value, unknown)
        try:
            decoded = cls.__pydantic_validator__.validate_json(encode(rest), by_alias=True, by_name=False)
        except ValidationError as remaining:
            raise refusal(remaining, rest) from None
        # A name may be computed in one structure and unknown, or an ordinary field, in another.
        return decoded if unknown <= set(_computed_pointers(decoded)) else None

    def to_json(self) -> dict[str, JSONValue]:
        """The document with its JSON field names; absent optional fields are omitted, never null (REF-02)."""
        return self.model_dump(mode="json", by_alias=True, warnings=False)  # a warning would quote the value

    def canonical(self) -> bytes:
        """The RFC 8785 bytes of the document."""
        return encode(self.to_json())


class Contract(StrictModel):
    """A published Seapost document: snake_case in Python, camelCase in JSON."""

    model_config: ClassVar[ConfigDict] = ConfigDict(alias_generator=to_camel)


def refusal(error: ValidationError, document: object) -> ContractError:
    """Convert pydantic's first error into one that names the field and the rule.

    Input values are never quoted, because a payload may contain data that must not be logged.
    """
    problems = error.errors(include_url=False, include_context=False, include_input=False)
    first = problems[0]
    more = f" (and {len(problems) - 1} more)" if len(problems) > 1 else ""
    pointer = printable(_pointer(first, document))
    kind = first["type"]
    rule = _RULES.get(kind, "wrong_type" if kind.endswith(("_type", "_parsing")) else kind)
    return ContractError(f"{error.title}: {first['msg']}{more}", pointer=pointer, rule=rule)


@lru_cache(maxsize=1_024)
def _computed_names(model: type[StrictModel]) -> set[str]:
    return strictness.computed_names(model.__pydantic_core_schema__)


def _computed_pointers(value: object, pointer: str = "") -> Iterator[str]:
    """The pointers of the computed fields inside a decoded value."""
    members: Iterable[tuple[object, object]] = ()
    if isinstance(value, BaseModel):
        kind = type(value)
        yield from (f"{pointer}/{escape(field.alias or name)}" for name, field in kind.model_computed_fields.items())
        members = [
            (field.serialization_alias or name, value.__dict__[name]) for name, field in kind.model_fields.items()
        ]
    elif isinstance(value, dict):
        members = [(to_jsonable_python(key), item) for key, item in cast("dict[object, object]", value).items()]
    elif isinstance(value, (list, tuple, set, frozenset, deque)):
        members = enumerate(cast("Iterable[object]", value))
    for name, member in members:
        yield from _computed_pointers(member, f"{pointer}/{escape(name)}")


def _without(value: JSONValue, excluded: set[str], pointer: str = "") -> JSONValue:
    """A copy of a document without the object members at these pointers."""
    if isinstance(value, list):
        return [_without(item, excluded, f"{pointer}/{index}") for index, item in enumerate(value)]
    if isinstance(value, dict):
        members = ((name, f"{pointer}/{escape(name)}") for name in value)
        return {
            name: _without(value[name], excluded, child_pointer)
            for name, child_pointer in members
            if child_pointer not in excluded
        }
    return value


def _read(document: bytes | str | dict[str, JSONValue]) -> tuple[JSONValue, bytes]:
    """The document's value and canonical bytes."""
    if isinstance(document, (bytes, str)):
        return canonicalise(document)
    return document, encode(document)


def _pointer(problem: ErrorDetails, document: object) -> str:
    """The JSON pointer of an error, without the union branch names that pydantic adds to its location."""
    pointer, node = "", document
    parts = problem["loc"]
    for position, part in enumerate(parts):
        is_last = position == len(parts) - 1
        if isinstance(node, dict) and (part in node or (is_last and problem["type"] == "missing")):
            node = node.get(part)  # pyright: ignore[reportUnknownMemberType, reportUnknownVariableType]
        elif isinstance(node, (list, tuple)) and isinstance(part, int):
            node = node[part] if part < len(node) else None  # pyright: ignore[reportUnknownVariableType, reportUnknownArgumentType]
        else:
            continue
        pointer = f"{pointer}/{escape(part)}"
    return pointer
