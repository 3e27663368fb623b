"""Reads connection parameters and the search path from another library's connection."""

import re
from collections.abc import Mapping
from typing import Final

from psycopg import conninfo, pq

SEARCH_PATH: Final = """array(
    select name
    from unnest(string_to_array(current_setting('search_path'), ',')) with ordinality as path (entry, position),
        replace(btrim(entry, ' "'), '$user', current_user::text) as name
    where name = 'seapost' or name = any(current_schemas(false))
    order by position)"""
"""An SQL expression: the session's effective search path once Seapost is installed. `$user` may name our schema."""


def dsn_from_parameters(parameters: Mapping[str, object], *, role: str | None = None) -> str:
    """Keep the parameters that libpq knows. Sessions start as `role`, if one is given."""
    known = {option.keyword.decode() for option in pq.Conninfo.get_defaults()}
    kept = {name: str(value) for name, value in parameters.items() if name in known and value not in (None, "")}
    if role:
        escaped = re.sub(r"[\s\\]", r"\\\g<0>", role)
        kept["options"] = f"{kept.get('options', '')} -c role={escaped}".lstrip()
    return conninfo.make_conninfo("", **kept)
