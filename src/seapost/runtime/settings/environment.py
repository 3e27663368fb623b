"""Reads settings from environment variables, including the names of destinations and subscriptions."""

import difflib
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from seapost.model.errors import InvalidSetting
from seapost.runtime.settings.layers import MANY, SettingField, variable_part

MISSPELLING_SIMILARITY: Final = 0.8

_SERVICE_LINK: Final = re.compile(r".*_(SERVICE_(HOST|PORT(_\w+)?)|PORT_\d+_(TCP|UDP|SCTP)(_(ADDR|PORT|PROTO))?)")
_LINK_ADDRESS: Final = ("tcp://", "udp://", "sctp://")


def settings_in(
    environment: Mapping[str, str], known: Sequence[SettingField], names: Sequence[str]
) -> Iterator[tuple[SettingField, str]]:
    """Each setting that a variable gives, with its text. `names` are the destinations and streams known otherwise.

    Raises:
        InvalidSetting: a variable starts like a section but names none of its settings, or misspells the section.
    """
    prefix = known[0].prefix
    given: dict[str, str] = {
        name: text.removesuffix("\r")
        for name, text in environment.items()
        if name.startswith(prefix) and not _is_link(name, text)
    }
    sections = {f"{prefix}{field.key_path[0].upper()}_": field.key_path[0] for field in known}
    fields = [field for field in known if MANY not in field.key_path]
    for start, section in sections.items():
        if many := [field for field in known if field.key_path[:2] == (section, MANY)]:
            own = {name.removeprefix(start): text for name, text in given.items() if name.startswith(start)}
            fields += [field.named(name) for name in _names(start, own, many, names) for field in many]
            given = {name: text for name, text in given.items() if not _is_name(name, start, many)}
    expected = {field.variable: field for field in fields}
    for variable, text in given.items():
        if variable in expected:
            yield expected[variable], text
        elif variable.startswith(tuple(sections)):
            name = variable.removeprefix(prefix).partition("_")[2].partition("_")[0]
            candidates = [*expected, *(field.named(name).variable for field in known)]
            raise InvalidSetting(f"{variable}: unknown setting{hint(variable, candidates) or '.'}")
        elif meant := _with_section_corrected(variable, known):
            raise InvalidSetting(f"{variable}: unknown setting; did you mean {meant}?")


def hint(name: str, candidates: Iterable[str], similarity: float = 0.6) -> str:
    """The end of a message that suggests the closest candidate; empty if none is close."""
    return "".join(f"; did you mean {close}?" for close in difflib.get_close_matches(name, candidates, 1, similarity))


def _is_link(variable: str, text: str) -> bool:
    """Whether Kubernetes or Docker made the variable, for a service whose name starts like the program's."""
    return bool(_SERVICE_LINK.fullmatch(variable)) or (variable.endswith("_PORT") and text.startswith(_LINK_ADDRESS))


def _suffixes(many: Sequence[SettingField]) -> list[str]:
    return sorted((f"_{variable_part(field.key_path[-1])}" for field in many), key=len, reverse=True)


def _is_name(variable: str, start: str, many: Sequence[SettingField]) -> bool:
    rest = variable.removeprefix(start)
    return rest != variable and rest.endswith("_NAME") and not rest.endswith(tuple(_suffixes(many)))


def _names(start: str, own: Mapping[str, str], many: Sequence[SettingField], known: Sequence[str]) -> list[str]:
    """The known names, and those in a section's variables, which are given without `start`.

    A variable cannot tell `a-b` from `a.b` or `a_b`. With a URL, a wrong guess would wait for events that never come.
    """
    names, suffixes = list(known), _suffixes(many)
    for rest, text in own.items():
        if _is_name(start + rest, start, many):
            if f"{variable_part(text)}_NAME" != rest:
                raise InvalidSetting(f"{start}{rest}: must be the name that the variable spells in capitals.")
            names.append(text)
    for rest in sorted(own, key=lambda one: not one.endswith("_URL")):
        stems = [rest.removesuffix(suffix) for suffix in suffixes if rest.endswith(suffix)]
        if not stems or not stems[0] or any(variable_part(name) in stems for name in names):
            continue
        if rest.endswith("_URL") and "_" in stems[0]:
            raise InvalidSetting(
                f"{start}{rest}: the name may contain _, - or . here; set {start}{stems[0]}_NAME to the exact name."
            )
        names.append(stems[0].lower())
    return names


def _with_section_corrected(variable: str, known: Sequence[SettingField]) -> str | None:
    """The setting that the variable names once its first word is replaced by a similar section."""
    word, _, rest = variable.removeprefix(known[0].prefix).partition("_")
    similar = difflib.get_close_matches(word.lower(), {one.key_path[0] for one in known}, cutoff=MISSPELLING_SIMILARITY)
    for field in known:
        last = variable_part(field.key_path[-1])
        if field.key_path[0] in similar and (rest.endswith(f"_{last}") if MANY in field.key_path else rest == last):
            return f"{field.prefix}{field.key_path[0].upper()}_{rest}"
    return None
