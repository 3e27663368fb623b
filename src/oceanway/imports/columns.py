"""Matches a file's headings to fields and units."""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from typing import Any, Final, NamedTuple

from oceanway.contracts.providers import service_tier
from oceanway.contracts.usage import DETAILS, SYNONYMS
from oceanway.imports import responses, unmapped
from oceanway.imports.options import Options, UnreadableFile

HEADINGS: Final = {
    "id": ("id", "request_id", "run_id"),
    "account": ("account", "account_id", "customer", "customer_id"),
    "price_book": ("price_book", "model"),
    "price_book_version": ("price_book_version", "price_version"),
    "time": ("time", "timestamp", "date", "datetime", "occurred_at", "created", "created_at"),
}
"""The fields that are not usage, with the headings recognized for each."""
NESTED: Final = "usage"
CACHED_SUBSET: Final = "cached_tokens"
"""OpenAI's count of the input tokens that were cached."""
TIER: Final = "service_tier"
TAG: Final = "tag "
"""Precedes a tag's name among the fields of a row."""
UNBILLED: Final = "unbilled "
"""Precedes a unit that some price book has, if this import does not bill its column."""
SOURCE: Final = "source "
"""Among the fields of a row, all of its headings and values, whatever they mean."""
REST: Final = "rest "
"""Among the fields of a row, its values that are neither a field nor a unit, nor left out with --ignore."""
SAMPLES_MAX: Final = 20
_KINDS: Final = {"time": "a time", "price_book_version": "a price version"} | dict.fromkeys(
    (TIER, *service_tier.LABELS), "a service tier"
)


def _key(heading: str) -> str:
    return re.sub(r"[\W_]+", "", heading.casefold()) or heading


class Layout(NamedTuple):
    """The position of each field and unit, of each unknown column with the values seen in it, and of `REST`."""

    positions: dict[str, int]
    unknown: list[tuple[int, list[object]]]
    keys: list[str]
    rest: dict[str, int]

    def cells(self, values: Sequence[Any]) -> dict[str, Any]:
        """A row's values by field or unit."""
        for position, samples in self.unknown:
            if len(samples) < SAMPLES_MAX and values[position] not in (None, "", "0", 0):
                samples.append(values[position])
        found = {name: values[position] for name, position in self.positions.items()}
        found[SOURCE] = zip(self.keys, values, strict=False)
        found[REST] = {name: values[position] for name, position in self.rest.items()}
        return found


class Columns:
    """The meaning of headings, regardless of case, spaces and punctuation.

    Attributes:
        ignored: the headings seen so far that have no meaning.
        required: the fields with a default that only some JSON lines have. The other lines must not get the default.
    """

    def __init__(self, options: Options, units: Collection[str], all_units: Collection[str] = ()) -> None:
        usage = {*units, *SYNONYMS, *SYNONYMS.values(), *DETAILS, CACHED_SUBSET, NESTED, TIER}
        members = {*responses.MEMBERS} - usage
        if unknown := options.columns.keys() - usage - members - HEADINGS.keys():
            raise UnreadableFile(f"--column {min(unknown)}: must be one of {', '.join([*HEADINGS, *sorted(units)])}.")
        chosen = {_key(heading): name for name, heading in options.columns.items()}
        if len(chosen) < len(options.columns):
            raise UnreadableFile("--column: each heading can be used once.")
        known = {name: (name,) for name in sorted(usage)} | HEADINGS
        self._options = options
        self._ignore = {_key(heading) for heading in options.ignore}
        self._members = {_key(options.columns.get(name, name)): name for name in sorted(members)}
        self._meanings = {
            _key(heading): name
            for name, headings in known.items()
            for heading in headings
            if name not in options.columns and _key(heading) not in self._ignore and _key(heading) not in chosen
        } | {key: name for key, name in chosen.items() if name not in members}
        self._units = units
        self._unbilled = {
            _key(unit): UNBILLED + unit for unit in sorted({*all_units} - {*SYNONYMS.values(), *options.columns})
        }
        self._tags = {TAG + name: _key(heading) for name, heading in options.tags.items()}
        self._skips_tokens = any("token" in key for key in self._ignore)
        self._samples: dict[str, list[object]] = {}
        self.ignored: set[str] = set()
        self.required: set[str] = set()

    def count_known(self, headings: Sequence[str]) -> int:
        """How many of the headings have a meaning."""
        return sum(_key(heading) in self._meanings for heading in headings)

    def match(self, headings: Sequence[str]) -> Layout:
        """The meaning of each position."""
        found: dict[str, int] = {}
        rest: dict[str, int] = {}
        unknown: list[tuple[int, list[object]]] = []
        for position, heading in enumerate(headings):
            key = _key(heading)
            tags = [name for name, wanted in self._tags.items() if wanted == key]
            found |= dict.fromkeys(tags, position)
            if key in self._unbilled and key not in self._meanings:
                found[self._unbilled[key]] = position
            if member := self._member(heading):
                rest[member] = position
            if name := self._meanings.get(key):
                if found.setdefault(name, position) != position:
                    raise UnreadableFile(
                        f"Both {headings[found[name]]!r} and {heading!r} could be {name}; choose with "
                        f"--column {name}=HEADING, or remove one."
                    )
            elif tags or (member in responses.READ or member in self._options.columns):
                continue
            elif "token" in key and key not in self._ignore and not re.search("^totaltoken|^max|details$", key):
                raise UnreadableFile(
                    f"Column {heading!r} seems to count tokens; pass --column UNIT={heading!r} to bill it, or "
                    f"--ignore {heading!r}."
                )
            elif heading:
                self.ignored |= set() if member in responses.MEMBERS - {responses.TOTAL} else {heading}
                if key not in self._ignore and "token" not in key:
                    unknown.append((position, self._samples.setdefault(heading, [])))
        return Layout(found, unknown, [_key(heading) for heading in headings], rest)

    def _member(self, heading: str) -> str | None:
        """The column's name in `REST`. The usage object is there too, because its name tells the provider."""
        key = _key(heading)
        if key in self._meanings:
            return heading if self._meanings[key] == NESTED else None
        member = self._members.get(key, heading)
        return None if key in self._ignore or (member == responses.TOTAL and self._skips_tokens) else member

    def check_unknown(self) -> None:
        """Raise if the values of an unknown column seem to matter, unless the options settle that field."""
        settled = {*self._options.columns, *(["price_book_version"] if self._options.price_version else [])}
        for heading, samples in self._samples.items():
            name = unmapped.meaning(heading, samples, self._units)
            if name is not None and name not in settled:
                raise UnreadableFile(
                    f"Column {heading!r} looks like {_KINDS.get(name, 'a quantity')}; pass --column {name}={heading!r} "
                    f"to use it, or --ignore {heading!r}."
                )

    def check(self, found: Collection[str], rest: Collection[str]) -> None:
        """Raise unless a file with these fields and units, and these other columns, can be billed."""
        options = self._options
        for option, prefix, chosen in (("--column", "", options.columns), ("--tag", TAG, options.tags)):
            for name, heading in chosen.items():
                if prefix + name not in found and (prefix or name not in rest):
                    raise UnreadableFile(f"{option} {name}: the file has no column {heading!r}.")
        if options.price_version is not None and "price_book_version" in found:
            raise UnreadableFile(
                "The file has its own price version column; omit --price-version, or --ignore the column."
            )
        if not set(found) - {*HEADINGS, *self._tags, *self._unbilled.values(), TIER}:
            raise UnreadableFile("The file has no usage column; name one with --column input_tokens=HEADING.")
        if "id" not in found and "time" not in found:
            raise UnreadableFile("Rows cannot be told apart; pass --column id=HEADING or --column time=HEADING.")
        for name, given in (("account", options.account), ("price_book", options.price_book)):
            option = f"--{name.replace('_', '-')}"
            if given is None and name not in found:
                raise UnreadableFile(f"The file has no {name} column; pass {option} or --column {name}=HEADING.")
            if given is not None and name in found:
                raise UnreadableFile(f"The file has its own {name} column; omit {option}, or --ignore the column.")
