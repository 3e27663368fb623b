"""Reads settings from flags, environment variables and a TOML file.

Each value keeps its source, so that an error can name it. Errors never quote a value, which may be a secret.
"""

import logging
import tomllib
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from difflib import get_close_matches
from pathlib import Path
from typing import Any, Final, cast

from pydantic import BaseModel, TypeAdapter, ValidationError

from seapost.model.errors import InvalidSetting
from seapost.runtime.settings.environment import MISSPELLING_SIMILARITY, hint, settings_in
from seapost.runtime.settings.inline_files import file_with, is_pem
from seapost.runtime.settings.layers import MANY, Given, Layer, Place, SettingField, Shape, fields_of

__all__ = ["find_file", "load_model"]


_NEVER_EMPTY: Final = ("integer", "number", "true or false", "one of ")


def load_model[ModelT: BaseModel](
    model: type[ModelT], *, prefix: str, file: Path | None, environment: Mapping[str, str]
) -> ModelT:
    """Load a model whose fields are sections from `<prefix><SECTION>_<NAME>` variables and a TOML file.

    Values, including relative paths, reach the model as they were written.

    Raises:
        InvalidSetting: a setting is invalid, or a key or a variable of a section is unknown.
    """
    sections: dict[str, Any] = {name: field.annotation for name, field in model.model_fields.items()}
    known = [
        replace(field, prefix=prefix, shape=Shape.LIST if field.shape in {Shape.LIST, Shape.PATHS} else Shape.ONE)
        for name, one in sections.items()
        for field in fields_of((name,), one)
    ]
    layer = read_layers(known, file=file, environment=environment)
    return model(**{name: validate_section(one, (name,), layer) for name, one in sections.items()})


def find_file(given: Path | None, variable: str | None, default: Path) -> Path | None:
    """The settings file. A named file must exist; the default may be absent."""
    if named := given or (variable or "").removesuffix("\r"):
        return Path(named)
    return default if default.exists() else None


def read_layers(
    known: Sequence[SettingField],
    *,
    file: Path | None,
    environment: Mapping[str, str],
    flags: Mapping[Place, object] | None = None,
    values: Mapping[str, object] | None = None,
    names: Iterable[str] = (),
    django: Mapping[str, object] | None = None,
) -> Layer:
    """Merge all sources. Flags override `values`, which override variables, then `django`, then the file.

    Raises:
        InvalidSetting: the file is unreadable, or a source has an unknown setting.
    """
    from_file = {} if file is None else file_layer(file, known)
    from_file = merged(_document_layer(django or {}, known, "SEAPOST['SETTINGS']", Path()), from_file)
    from_values = _document_layer(values or {}, known, "values", Path())
    tables = {key_path[1] for key_path in (*from_file, *from_values) if key_path[2:]}
    from_flags = {
        key_path: Given(value, f"--{key_path[-1].replace('_', '-')}")
        for key_path, value in (flags or {}).items()
        if value is not None
    }
    return merged(from_flags, from_values, environment_layer(environment, known, sorted({*tables, *names})), from_file)


def merged(*layers: Layer) -> Layer:
    """The layers as one; the first that has a setting wins, and keeps the value that it overrides."""
    found: Layer = {}
    for layer in reversed(layers):
        found |= {
            key_path: replace(one, overrides=found.get(key_path, one.overrides)) for key_path, one in layer.items()
        }
    return found


def file_layer(path: Path, known: Sequence[SettingField]) -> Layer:
    """The settings of a TOML file. Relative paths start at its directory."""
    try:
        document = tomllib.loads(path.read_bytes().decode("utf-8-sig"))
    except OSError as error:
        raise InvalidSetting(f"{path} cannot be read: {error.strerror}.") from None
    except (tomllib.TOMLDecodeError, UnicodeDecodeError) as error:
        raise InvalidSetting(f"{path} is not valid TOML: {error}.") from None
    return _document_layer(document, known, str(path), path.absolute().parent)


def _document_layer(document: Mapping[str, object], known: Sequence[SettingField], source: str, folder: Path) -> Layer:
    fields = {field.key_path: field for field in known}
    tables = {key_path[:depth] for key_path in fields for depth in range(1, len(key_path))}

    def walk(node: Mapping[str, object], parent: Place, pattern: Place) -> Iterator[tuple[Place, Given]]:
        for name, value in node.items():
            key_path = (*parent, name)
            here = (*pattern, MANY if (*pattern, MANY) in tables else name)
            dotted = ".".join(key_path)
            if here in fields:
                if isinstance(value, bool) and fields[here].kind in {"integer", "number"}:
                    message = "%s: must be a number; %s is read as %d (%s)"
                    logging.getLogger("seapost").warning(message, dotted, value, value, source)
                yield key_path, Given(_under(folder, _keyword(value, fields[here]), fields[here].shape), source)
            elif here not in tables:
                raise InvalidSetting(f"{dotted}: unknown setting{_meant(key_path, known)} ({source})")
            elif isinstance(value, Mapping):
                yield from walk(cast("Mapping[str, object]", value), key_path, here)
            else:
                raise InvalidSetting(f"{dotted}: must be a table of settings{_meant(key_path, known)} ({source})")

    return dict(walk(document, (), ()))


def _meant(key_path: Place, known: Sequence[SettingField]) -> str:
    """A hint that prefers the setting or section of a similar name, wherever that belongs."""
    paths = {
        ".".join(field.named(key_path[1] if key_path[2:] else "NAME").key_path): field.key_path[-1] for field in known
    }
    paths |= {field.key_path[0]: field.key_path[0] for field in known}
    paths.pop(dotted := ".".join(key_path), None)
    names = get_close_matches(key_path[-1].lower(), set(paths.values()), 1, MISSPELLING_SIMILARITY)
    similar = [path for path, name in paths.items() if name in names]
    return hint(dotted.lower(), similar, 0) or hint(dotted.lower(), paths)


def environment_layer(environment: Mapping[str, str], known: Sequence[SettingField], names: Sequence[str]) -> Layer:
    """The settings in environment variables; `names` are the destinations and streams known otherwise."""
    layer: Layer = {}
    for field, text in settings_in(environment, known, names):
        is_dsn = field.key_path[-1].endswith("dsn")
        if not text.strip() and (is_dsn or field.kind.removeprefix("list of ").startswith(_NEVER_EMPTY)):
            continue  # a template left it empty
        is_list = field.shape in {Shape.LIST, Shape.PATHS}
        value = [part.strip() for part in text.split(",") if part.strip()] if is_list else _keyword(text, field)
        layer[field.key_path] = Given(_under(Path(), value, field.shape), field.variable)
    return layer


def _keyword(value: object, field: SettingField) -> object:
    """The choice that the value spells in any case; other values stay."""
    choices = field.kind.partition("one of ")[2].replace(",", "").split()
    return next((one for one in choices if one.lower() == str(value).strip().lower()), value)


def _under(folder: Path, value: object, shape: Shape) -> object:
    if shape is Shape.PATH and isinstance(value, str):
        return file_with(value) if is_pem(value) else (folder / value).absolute()
    if shape is Shape.PATHS and isinstance(value, list):
        return [_under(folder, item, Shape.PATH) for item in cast("list[object]", value)]
    return value


def validate_section[SectionT](model: type[SectionT], key_path: Place, layer: Layer, **fixed: object) -> SectionT:
    """Build one section, or raise `InvalidSetting` naming the setting, its rule and its source."""
    given = {key[-1]: item for key, item in layer.items() if key[:-1] == key_path}
    values = {name: item.value for name, item in given.items()} | fixed
    dotted = ".".join(key_path)
    try:
        return TypeAdapter(model).validate_python(values)
    except ValidationError as error:
        problem = error.errors(include_url=False, include_context=False, include_input=False)[0]
        path = [str(part) for part in problem["loc"]]
        raise InvalidSetting(f"{dotted}.{'.'.join(path)}: {problem['msg']}{_where(given, path[:1])}") from None
    except InvalidSetting as error:
        field = error.message.partition(":")[0]
        raise InvalidSetting(f"{dotted}.{error.message}{_where(given, [field])}") from None


def _where(given: Mapping[str, Given], names: Sequence[str]) -> str:
    return "".join(f" ({given[name].source})" for name in names if name in given)
