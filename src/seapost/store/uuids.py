"""Released names for what psycopg provides."""

from typing import Final

from psycopg.types.uuid import UUIDBinaryLoader as UuidLoader

__all__ = ["UUID_OID", "UuidLoader"]

UUID_OID: Final = 2950
