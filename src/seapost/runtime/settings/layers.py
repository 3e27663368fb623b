"""Describes settings: their path, type, default and environment variable, and the source of a given value."""

import dataclasses
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from enum import Enum
from inspect import cleandoc
from typing import Any, Final, cast, get_type_hints

from pydantic import BaseModel

PREFIX: Final = "SEAPOST_"
MANY: Final = "*"
"""The wildcard for a user-chosen name, as in `destinations.*.url`."""

Place = tuple[str, ...]


class Shape(Enum):
    """How a setting is parsed from text, such as an environment variable."""

    ONE = "one value"
    LIST = "values with commas between them"
    PATH = "a path, relative to the file that names it"
    PATHS = "such paths with commas between them"


@dataclass(frozen=True, slots=True)
class SettingField:
    """One setting, which a flag, a variable or the file can set.

    Attributes:
        key_path: section and field; `destinations.*.url` is `("destinations", "*", "url")`.
        kind: the type, as shown in the reference.
        default: the default, as shown in the reference; None if there is none.
    """

    key_path: Place
    shape: Shape
    kind: str
    default: str | None
    description: str
    prefix: str = PREFIX

    @property
    def variable(self) -> str:
        """The environment variable, with `<NAME>` for the wildcard."""
        return self.prefix + "_".join("<NAME>" if part == MANY else variable_part(part) for part in self.key_path)

    def named(self, name: str) -> SettingField:
        """This setting with the wildcard replaced by a name, such as a destination's."""
        return dataclasses.replace(self, key_path=tuple(name if part == MANY else part for part in self.key_path))


@dataclass(frozen=True, slots=True)
class Given:
    """A configured value and its source."""

    value: object
    source: str
    overrides: Given | None = None


Layer = dict[Place, Given]


def fields_of(section: Place, model: type[Any]) -> Iterator[SettingField]:
    """The settings of a pydantic model or dataclass, with the descriptions that the class gives."""
    hints = get_type_hints(model)
    if issubclass(model, BaseModel):
        for name, field in model.model_fields.items():
            default = None if field.is_required() else _shown(field.get_default(call_default_factory=True))
            yield _field((*section, name), hints[name], default, field.description or "")
        return
    descriptions = attribute_descriptions(model)
    for field in dataclasses.fields(model):
        if section[-1] == MANY and field.name == "name":
            continue  # taken from the name of the TOML table
        default = None if field.default is dataclasses.MISSING else _shown(field.default)
        yield _field((*section, field.name), hints[field.name], default, descriptions.get(field.name, ""))


def attribute_descriptions(model: type[Any]) -> dict[str, str]:
    """The sentences under `Attributes:` in a docstring, by name; one sentence may describe several names."""
    _, _, block = cleandoc(model.__doc__ or "").partition("Attributes:")
    found: dict[str, str] = {}
    for match in re.finditer(r"^ {4}(?P<names>\w+(?:, \w+)*): (?P<text>.*(?:\n {8,}.*)*)", block, re.MULTILINE):
        text = " ".join(match["text"].split())
        found.update(dict.fromkeys(match["names"].split(", "), text))
    return found


def _field(key_path: Place, hint: object, default: str | None, description: str) -> SettingField:
    text = str(hint) if not isinstance(hint, type) else hint.__name__
    if "list[" in text or "tuple[" in text:
        shape = Shape.PATHS if "Path" in text else Shape.LIST
    elif "Path" in text:
        shape = Shape.PATH
    else:
        shape = Shape.ONE
    return SettingField(key_path, shape, _kind(text, shape), default, description)


def _kind(text: str, shape: Shape) -> str:
    text = re.sub(r"^typing\.Optional\[(.*)\]$", r"\1", text)
    inner = text.removeprefix("list[").removeprefix("tuple[").removesuffix("]").removesuffix(", ...")
    if inner.startswith("typing.Literal["):
        return "one of " + inner.removeprefix("typing.Literal[").replace("'", "")
    names = [part.strip().rpartition(".")[2] for part in inner.split("|") if part.strip() != "None"]
    words = {"SecretStr": "secret text", "str": "text", "int": "integer", "float": "number", "bool": "true or false"}
    kind = " or ".join(words.get(name, name.lower()) for name in names)
    return f"list of {kind}" if shape in {Shape.LIST, Shape.PATHS} else kind


def _shown(value: object) -> str | None:
    if value is None:
        return None
    if isinstance(value, list | tuple):
        return "[" + ", ".join(map(str, cast("Sequence[object]", value))) + "]"
    if isinstance(value, bool):
        return str(value).lower()
    return f"{value:g}" if isinstance(value, float) else str(value)


def variable_part(part: str) -> str:
    """A name as it appears in a variable."""
    return re.sub(r"[^A-Z0-9]", "_", part.upper())
