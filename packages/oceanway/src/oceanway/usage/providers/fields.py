"""Reads the fields of a usage object, and finds the counts that no reader asked for."""

import re
from collections.abc import Iterable, Iterator, Mapping
from decimal import Decimal
from typing import Final, NamedTuple, cast

from oceanway.contracts import money
from oceanway.contracts.errors import InvalidValue

DEPTH_MAX: Final = 8

_NOT_USAGE: Final = re.compile(
    r"(^|_)(costs?|price|latency|timings?|timestamp|per_sec(ond)?)(_|$)|^time_|_(time|rate)(_ms)?$"
    r"|^(id|created|api_version|model|ttft|tps)$|_id$"
)
"""Names of numbers that are not quantities: the provider's own cost, timings and identifiers."""
_COUNT_NAME: Final = re.compile(r"(tokens|count|requests)$")
_NUMERIC_TEXT: Final = re.compile(r"\s*[+-]?[0-9.][0-9.,]*([eE][+-]?[0-9]+)?\s*")


class Count(NamedTuple):
    """A quantity, and the field that errors name. It is false when it is zero."""

    value: Decimal
    field: str

    def __bool__(self) -> bool:
        return bool(self.value)


ABSENT: Final = Count(Decimal(0), "")


def snake_case(name: str) -> str:
    """`tokenCount` as `token_count`."""
    return re.sub(r"(?<=[a-z0-9])(?=[A-Z])", "_", name).lower()


def agreed(counts: Iterable[Count]) -> Count:
    """The count that several fields repeat. Gateways write 0 in the fields that they do not use."""
    found = ABSENT
    for count in counts:
        if count and found and count.value != found.value:
            raise InvalidValue(count.field, f"contradicts {found.field}")
        if not found and count.field:
            found = count
    return found


class Fields:
    """One JSON object. Reading a field removes it, so `unread` finds the rest.

    Attributes:
        path: the object's name in errors.
    """

    def __init__(self, values: object, path: str, depth: int = 0) -> None:
        if not isinstance(values, Mapping):
            raise InvalidValue(path, "must be an object")
        if depth > DEPTH_MAX:
            raise InvalidValue(path, f"must be nested at most {DEPTH_MAX} levels deep")
        self.path = path
        self._depth = depth
        self._values = {k: v for k, v in cast("Mapping[str, object]", values).items() if v is not None}
        self._children: list[Fields] = []

    def has(self, *names: str) -> bool:
        """Whether one of these fields is present and unread."""
        return any(name in self._values for name in names)

    def names(self) -> list[str]:
        """The names of the unread fields."""
        return list(self._values)

    def skip(self, *names: str) -> None:
        """Mark as read the fields that only repeat other counts."""
        for name in names:
            self._values.pop(name, None)

    def count(self, *names: str) -> Count:
        """The count that has these names, or `ABSENT`."""
        return agreed([self._count(name) for name in names if name in self._values])

    def text(self, name: str) -> str:
        """A label in lower case, or the empty string."""
        value = self._values.pop(name, "")
        if not isinstance(value, str):
            raise InvalidValue(f"{self.path}.{name}", "must be text")
        return value.lower()

    def objects(self, *names: str) -> list[Fields]:
        """The objects that have these names."""
        found = [self._child(self._values.pop(name), name) for name in names if name in self._values]
        self._children += found
        return found

    def items(self, *names: str) -> list[Fields]:
        """The objects in the first list that has one of these names."""
        for name in names:
            if name in self._values:
                values = self._values.pop(name)
                if not isinstance(values, list | tuple):
                    raise InvalidValue(f"{self.path}.{name}", "must be a list")
                found = [self._child(one, f"{name}[{n}]") for n, one in enumerate(cast("list[object]", values))]
                self._children += found
                return found
        return []

    def unread(self) -> Iterator[Count]:
        """Read the remaining counts that are not zero, at any depth."""
        for name, value in list(self._values.items()):
            key = snake_case(name)
            if _NOT_USAGE.search(key) and not _COUNT_NAME.search(key):
                continue
            if isinstance(value, Mapping):
                self.objects(name)
            elif isinstance(value, list | tuple):
                self._values[name] = {str(n): one for n, one in enumerate(cast("list[object]", value))}
                self.objects(name)
            elif _is_count(key, value) and (count := self._count(name)):
                yield count
        for child in self._children:
            yield from child.unread()

    def _count(self, name: str) -> Count:
        field = f"{self.path}.{name}"
        return Count(money.parse_quantity(self._values.pop(name), field), field)

    def _child(self, values: object, name: str) -> Fields:
        return Fields(values, f"{self.path}.{name}", self._depth + 1)


def _is_count(name: str, value: object) -> bool:
    if isinstance(value, str):
        return bool(_NUMERIC_TEXT.fullmatch(value) or (value and _COUNT_NAME.search(name)))
    return not isinstance(value, bool)


def count_in(objects: Iterable[Fields], *names: str) -> Count:
    """The count that has these names in any of the objects, or `ABSENT`."""
    return agreed([one.count(*names) for one in objects])


def objects_in(objects: Iterable[Fields], *names: str) -> list[Fields]:
    """The objects that have these names in any of the objects."""
    return [child for one in objects for child in one.objects(*names)]
