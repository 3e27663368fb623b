"""Builds a connection string from another library's connection parameters."""

from __future__ import annotations

import re
from collections.abc import Mapping

from psycopg import conninfo, pq


def dsn_from_parameters(parameters: Mapping[str, object], *, role: str | None = None) -> str:
    """Keep the parameters that libpq knows. Sessions start as `role`, if one is given."""
    known = {option.keyword.decode() for option in pq.Conninfo.get_defaults()}
    kept = {name: str(value) for name, value in parameters.items() if name in known and value not in (None, "")}
    if role:
        escaped = re.sub(r"[\s\\]", r"\\\g<0>", role)
        kept["options"] = f"{kept.get('options', '')} -c role={escaped}".lstrip()
    return conninfo.make_conninfo("", **kept)
