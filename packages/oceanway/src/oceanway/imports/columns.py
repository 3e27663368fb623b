"""Matches a file's headings to fields and units."""

import re
from collections.abc import Collection, Mapping, Sequence
from typing import Any, Final, NamedTuple

from oceanway.imports import providers, responses, unmapped
from oceanway.imports.options import Options, UnreadableFile
from oceanway.usage.providers import service_tier
from oceanway.usage.providers.counts import CACHED, INPUT
from oceanway.usage.reading import DETAILS, SYNONYMS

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
EXPORTED: Final = "exported "
"""Among the fields of a row, whether it is from a provider's export."""
TITLE_LINES_MAX: Final = 50
SAMPLES_MAX: Final = 20
PROBLEMS_MAX: Final = 100
_NO_COUNT: Final = re.compile("^totaltoken|^max|details$|firsttoken")
_LITELLM: Final = frozenset({"cachehit", "calltype", "litellmcallid", "modelgroup", "customllmprovider"})
_KINDS: Final = {"time": "a time", "price_book_version": "a price version"} | dict.fromkeys(
    (TIER, *service_tier.LABELS), "a service tier"
)


def _key(heading: str) -> str:
    return re.sub(r"[\W_]+", "", heading.casefold()) or heading


_EXPORTS: Final = {
    _key(sign): {_key(heading): name for heading, name in export.items()} for sign, export in providers.EXPORTS.items()
}
_REPLACEABLE: Final = frozenset(map(_key, HEADINGS["account"] + HEADINGS["price_book"]))
"""The columns that a user must ignore in order to pass --account or --price-book."""


def is_quantity(name: str) -> bool:
    """Whether this field of a row is billed."""
    return name not in HEADINGS and name != TIER and " " not in name


class Layout(NamedTuple):
    """The position of each field and unit, of each unknown column with the values seen in it, and of `REST`."""

    positions: dict[str, int]
    unknown: list[tuple[int, list[object]]]
    keys: list[str]
    rest: dict[str, int]
    is_export: bool

    def cells(self, values: Sequence[Any]) -> dict[str, Any]:
        """A row's values by field or unit."""
        for position, samples in self.unknown:
            value = values[position]
            is_tier = type(value) in {str, bool} and value in unmapped.TIER_VALUES  # the first batch can come late
            if (len(samples) < SAMPLES_MAX and value not in (None, "", "0", 0)) or (is_tier and value not in samples):
                samples.append(value)
        found = {name: values[position] for name, position in self.positions.items()}
        found[SOURCE] = zip(self.keys, values, strict=False)
        found[REST] = {name: values[position] for name, position in self.rest.items()}
        found[EXPORTED] = self.is_export
        return found


class Columns:
    """The meaning of headings, regardless of case, spaces and punctuation.

    Attributes:
        batch_labels: by line, the caller's name for each request of a batch.
        ignored: the headings seen so far that have no meaning.
        labels: by key, those in which a row can call itself a total.
        has_sums: whether the headings show a provider's sums over periods.
        tier_fields: the field that would show each tier of a provider's export, unless options settle the tier.
        required: the fields with a default that only some JSON lines have. The other lines must not get the default.
        problems: what the user must decide about the headings seen so far.
    """

    def __init__(self, options: Options, units: Collection[str], all_units: Collection[str] = ()) -> None:
        usage = {*units, *SYNONYMS, *SYNONYMS.values(), *DETAILS, CACHED_SUBSET, NESTED, TIER}
        members = {*responses.MEMBERS} - usage
        if unknown := options.columns.keys() - usage - members - HEADINGS.keys():
            names = ", ".join([*HEADINGS, TIER, f"{CACHED_SUBSET} (the cached part of the input)", *sorted(units)])
            raise UnreadableFile(f"--column {min(unknown)}: must be one of {names}.")
        chosen = {_key(heading): name for name, heading in options.columns.items()}
        if len(chosen) < len(options.columns):
            raise UnreadableFile("--column: each heading can be used once.")
        known = {name: (name,) for name in sorted(usage)} | HEADINGS
        self.options = options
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
        self.batch_labels: dict[int, str] = {}
        self.ignored: set[str] = set()
        self.labels: dict[str, str] = {}
        self.has_sums = False
        self.tier_fields: dict[str, str] = {}
        self.required: set[str] = set()
        self.problems: dict[str, str] = {}

    def known(self, headings: Sequence[str]) -> list[str]:
        """The meanings of those headings that have one."""
        return [self._meanings.get(key, key) for key in map(_key, headings) if key in self._meanings or key in _EXPORTS]

    def match(self, headings: Sequence[str]) -> Layout:
        """The meaning of each position."""
        found: dict[str, int] = {}
        rest: dict[str, int] = {}
        unknown: list[tuple[int, list[object]]] = []
        keys = [_key(heading) for heading in headings]
        self._refuse_spend_log(headings)
        export = self._export(keys)
        meanings = export or {}
        unread = ((key, one) for key, one in zip(keys, headings, strict=True) if key not in self._meanings)
        self.labels |= {key: heading for key, heading in unread if key not in self._ignore or key in _REPLACEABLE}
        for position, (heading, key) in enumerate(zip(headings, keys, strict=True)):
            tags = [name for name, wanted in self._tags.items() if wanted == key]
            found |= dict.fromkeys(tags, position)
            if key in self._unbilled and key not in self._meanings and key not in meanings:
                found[self._unbilled[key]] = position
            if member := self._member(heading):
                rest[member] = position
            if name := meanings.get(key, self._meanings.get(key)):
                if found.setdefault(name, position) != position:
                    self.problems[key] = (
                        f"Both {headings[found[name]]!r} and {heading!r} could be {name}; choose with "
                        f"--column {name}=HEADING, or remove one."
                    )
            elif tags or (member in responses.READ or member in self.options.columns):
                continue
            elif "token" in key and key not in {*self._ignore, *meanings} and not _NO_COUNT.search(key):
                self.problems[key] = f"Column {heading!r} seems to count tokens; {_advice(heading, 'UNIT')}."
            elif heading:
                self.ignored |= set() if member in responses.MEMBERS - {responses.TOTAL} else {heading}
                if key not in self._ignore and key not in meanings and "token" not in key:
                    unknown.append((position, self._samples.setdefault(heading, [])))
        self._note_sums(keys, export)
        return Layout(found, unknown, keys, rest, export is not None)

    def _note_sums(self, keys: Collection[str], export: Mapping[str, str] | None) -> None:
        self.has_sums |= any(sign.issubset(keys) for sign in providers.SUMMED)
        is_settled = self.options.service_tier or not self._ignore.isdisjoint(providers.TIER_HEADINGS)
        if (self.has_sums or export is not None) and not is_settled:
            self.tier_fields = providers.tier_fields(export or {}, keys)

    def _export(self, keys: Collection[str]) -> dict[str, str] | None:
        """The meanings in a provider's export, if its own input column is billed. They yield to options and units."""
        chosen = {_key(heading): name for name, heading in self.options.columns.items()}
        for sign, export in _EXPORTS.items():
            inputs = next(iter(export))
            if sign not in keys or inputs not in keys or inputs in self._ignore:
                continue
            sources = {key for key, name in chosen.items() if SYNONYMS.get(name, name) == INPUT}
            if sources != {inputs} and (sources or inputs in chosen):
                continue
            for key, name in chosen.items():
                if export.get(key) == providers.CACHED_PART and name == CACHED:
                    self.problems[key] = (
                        f"Column {self.options.columns[name]!r} is part of the input tokens, and as {name} would be "
                        f"billed twice; omit that --column, or name {CACHED_SUBSET}."
                    )
            named = {SYNONYMS.get(name, name) for name in self.options.columns}
            taken = {*self._ignore, *chosen, *(key for key in self._meanings if not re.search("audio|image", key))}
            return {key: name for key, name in export.items() if key not in taken and name not in named}
        return None

    def _refuse_spend_log(self, headings: Sequence[str]) -> None:
        cost = next((one for one in headings if _key(one) in {"spend", "responsecost"}), None)
        is_litellm = "startTime" in headings or not _LITELLM.isdisjoint(map(_key, headings))
        if cost and is_litellm and _key(cost) not in self._ignore:
            raise UnreadableFile(
                "The file is LiteLLM's spend log. Its IDs are not those of the runs, so calls that the plug-in has "
                "billed would be billed again. Cache hits and cached tokens would cost the full price. Only if the "
                f"file has none of these, pass --ignore {cost!r}."
            )

    def _member(self, heading: str) -> str | None:
        """The column's name in `REST`. The usage object is there too, because its name tells the provider."""
        key = _key(heading)
        if key in self._meanings:
            return heading if self._meanings[key] == NESTED else None
        member = self._members.get(key, heading)
        if key in self._ignore:
            return None
        return responses.LOOSE_TOTAL if member == responses.TOTAL and self._skips_tokens else member

    def check(self, found: Collection[str], rest: Collection[str]) -> None:
        """Note the `problems` of a file with these fields and units, and these other columns."""
        options, problems = self.options, self.problems
        for option, prefix, chosen in (("--column", "", options.columns), ("--tag", TAG, options.tags)):
            for name, heading in chosen.items():
                if prefix + name not in found and (prefix or name not in rest):
                    advice = "" if heading.isascii() else " If it has, pass its --encoding, such as cp1252."
                    problems[f"{option} {name}"] = f"{option} {name}: the file has no column {heading!r}.{advice}"
        if options.price_version is not None and "price_book_version" in found:
            problems["--price-version"] = (
                "The file has its own price version column; omit --price-version, or --ignore the column."
            )
        if not any(map(is_quantity, found)):
            problems["no usage"] = "The file has no usage column; name one with --column input_tokens=HEADING."
        if "id" not in found and "time" not in found:
            problems["no id"] = "Rows cannot be told apart; pass --column id=HEADING or --column time=HEADING."
        for name, given in (("account", options.account), ("price_book", options.price_book)):
            option = f"--{name.replace('_', '-')}"
            if given is None and name not in found:
                problems[option] = f"The file has no {name} column; pass {option} or --column {name}=HEADING."
            if given is not None and name in found:
                problems[option] = f"The file has its own {name} column; omit {option}, or --ignore the column."

    def require_settled(self) -> None:
        """Raise with all `problems`, and each unknown column whose values seem to matter unless options settle that."""
        settled = {*self.options.columns, *(["price_book_version"] if self.options.price_version else [])}
        found = list(self.problems.values())
        for heading, samples in self._samples.items():
            name = unmapped.meaning(heading, samples, self._units)
            if name is not None and name not in settled:
                kind = _KINDS.get(name, "a quantity")
                found.append(f"Column {heading!r} looks like {kind}; {_advice(heading, name)}.")
        if found:
            raise UnreadableFile("\n".join(found[:PROBLEMS_MAX]))


def _advice(heading: str, name: str) -> str:
    """A unit is billed in addition to the others, so it is never advised for a count that another column includes."""
    if name != "UNIT":
        return f"pass --column {name}={heading!r} to use it, or --ignore {heading!r}"
    is_read = "cach" in _key(heading) and not re.search("uncach|nocach|noncach|miss|writ|creat", _key(heading))
    part = f"--column {CACHED_SUBSET}={heading!r} if the input count includes it, " if is_read else ""
    return f"pass {part}--column UNIT={heading!r} if no other column includes it, or --ignore {heading!r}"
