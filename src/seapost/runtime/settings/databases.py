"""Decides which database each section names when several sources of settings give one, or none does."""

import logging
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

from psycopg.conninfo import conninfo_to_dict

from seapost.database.pool import SECRET_PARAMETERS, check_dsn
from seapost.database.urls import FALLBACK_VARIABLE, UNREADABLE_FALLBACK, dsn_text, fallback_dsn
from seapost.model.errors import InvalidSetting
from seapost.runtime.settings.layers import Given, Layer


def choose_databases(layer: Layer, variables: Mapping[str, str], dev_directory: Path) -> None:
    """Leave one database in each of the sections `database` and `consumer`, if there is any."""
    _check_empty(layer)
    for key_path, given in layer.items():
        if key_path[-1].endswith("dsn"):
            layer[key_path] = replace(given, value=dsn_text(given.value))
    _refuse_two_databases(layer)
    _drop_foreign_direct_dsn(layer, fallback_dsn(variables))
    _default_databases(layer, variables, dev_directory)


def _check_empty(layer: Layer) -> None:
    """None is unset. An empty string means libpq's defaults, which a secondary connection seldom wants."""
    for key_path in [one for one in layer if one[-1].endswith("dsn")]:
        given = layer.pop(key_path)
        while given and given.value is None:
            given = given.overrides
        if given:
            layer[key_path] = given
            if dsn_text(given.value) == "" and key_path != ("database", "dsn") and given.source != "--dsn":
                message = "%s: is empty, which means libpq's defaults; leave it out, or use None, to unset it (%s)"
                logging.getLogger("seapost").warning(message, ".".join(key_path), given.source)


def _default_databases(layer: Layer, variables: Mapping[str, str], dev_directory: Path) -> None:
    if not any(("database", name) in layer for name in ("dsn", "embedded")):
        if dsn := fallback_dsn(variables):
            layer["database", "dsn"] = Given(dsn, FALLBACK_VARIABLE)
        elif dev_directory.exists() and ("database", "direct_dsn") not in layer:
            layer["database", "embedded"] = Given(dev_directory.resolve(), "seapost dev")
            if variables.get(FALLBACK_VARIABLE, "").strip():
                logging.getLogger("seapost").warning("%s Using the database of `seapost dev`.", UNREADABLE_FALLBACK)
    for section in ("database", "consumer"):  # an empty variable means libpq's defaults, if nothing names a database
        is_named = any((one, name) in layer for one in ("database", section) for name in ("dsn", "embedded"))
        if not is_named and (variable := f"SEAPOST_{section.upper()}_DSN") in variables:
            layer[section, "dsn"] = Given("", variable)
    if not any(("consumer", name) in layer for name in ("dsn", "direct_dsn", "embedded")):
        for name in ("dsn", "direct_dsn", "embedded", "name", "behind_pooler"):
            if given := layer.get(("database", name)):
                layer.setdefault(("consumer", name), given)


def _drop_foreign_direct_dsn(layer: Layer, fallback: str | None) -> None:
    """If `--dsn` replaces the configured database, the configured `direct_dsn` must not lead back to that one."""
    for section in ("database", "consumer"):
        dsn = layer.get((section, "dsn"))
        if dsn is None or dsn.source != "--dsn":
            continue
        replaced = str(dsn.overrides.value) if dsn.overrides else fallback if section == "database" else None
        direct = layer.get((section, "direct_dsn"))
        if direct is None or direct.value == dsn.value:
            continue
        if replaced:
            is_foreign = _without_secrets(str(dsn.value)) != _without_secrets(replaced)
        else:  # behind a pooler, a lone `direct_dsn` complements `--dsn`
            pooler = layer.get((section, "behind_pooler"))
            is_foreign = pooler is None or str(pooler.value).lower() in {"0", "f", "false", "n", "no", "off"}
        if is_foreign:
            layer.pop((section, "direct_dsn"), None)


def _without_secrets(dsn: str) -> dict[str, object] | None:
    try:
        return {name: one for name, one in conninfo_to_dict(check_dsn(dsn)).items() if name not in SECRET_PARAMETERS}
    except InvalidSetting:
        return None


def _refuse_two_databases(layer: Layer) -> None:
    """A higher-priority connection string overrides an embedded server. Setting both at one priority is an error."""
    for section in ("database", "consumer"):
        dsn, embedded = layer.get((section, "dsn")), layer.get((section, "embedded"))
        if dsn is None or embedded is None:
            continue
        if dsn.source == embedded.source:
            raise InvalidSetting(f"{section}.embedded: must not be set together with {section}.dsn ({dsn.source})")
        overridden = "embedded" if _priority(dsn) >= _priority(embedded) else "dsn"
        del layer[section, overridden]


def _priority(given: Given) -> int:
    if given.source.startswith("--") or given.source == "values":
        return 2
    return 1 if given.source.startswith("SEAPOST_") else 0
