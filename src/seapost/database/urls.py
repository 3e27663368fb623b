"""Connection URLs as frameworks and hosting platforms write them."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final
from urllib.parse import quote, urlencode

from psycopg import conninfo

FALLBACK_VARIABLE: Final = "DATABASE_URL"

_URL: Final = re.compile(
    r"\s*(?P<scheme>(?:postgres|postgresql|postgis|pgsql)(?:\+\w+)?)://(?P<rest>.*?)\s*", re.DOTALL
)
_DRIVER_OPTIONS: Final = frozenset({"async_fallback", "prepared_statement_cache_size", "statement_cache_size"})
_SSL_MODES: Final = {"true": "require", "false": "disable"}


def to_libpq(dsn: str) -> str:
    """Translate a SQLAlchemy or Django style URL, such as `postgresql+asyncpg://`. Other strings are unchanged."""
    match = _URL.fullmatch(dsn)
    if match is None:
        return dsn
    if match["scheme"] in {"postgres", "postgresql"}:
        return dsn.strip()
    address, _, query = match["rest"].partition("?")
    pairs: list[str] = []
    for pair in filter(None, query.split("&")):
        name, _, value = pair.partition("=")
        if name == "ssl":
            pairs.append(f"sslmode={_SSL_MODES.get(value.lower(), value)}")
        elif name not in _DRIVER_OPTIONS:
            pairs.append(pair.replace("+", "%20"))  # libpq reads a plus sign literally
    return f"postgresql://{address}" + (f"?{'&'.join(pairs)}" if pairs else "")


def to_url(dsn: str, scheme: str = "postgresql") -> str:
    """Write a libpq connection string as a URL."""
    parts = {name: str(value) for name, value in conninfo.conninfo_to_dict(dsn).items()}
    if scheme.endswith("+asyncpg") and "sslmode" in parts:
        parts["ssl"] = parts.pop("sslmode")
    name = quote(parts.pop("dbname", ""), safe="")
    return f"{scheme}:///{name}?{urlencode(parts, quote_via=quote)}"


def fallback_dsn(environment: Mapping[str, str]) -> str | None:
    """The value of `DATABASE_URL`, unless it is empty or names another kind of database."""
    value = environment.get(FALLBACK_VARIABLE, "").strip()
    return value if _URL.fullmatch(value) or re.match(r"\w+\s*=", value) else None
