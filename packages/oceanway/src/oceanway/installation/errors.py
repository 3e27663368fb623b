"""The errors of an installation."""

from seapost.errors import SeapostError


class ReleaseIncomplete(SeapostError):
    """The active routing definition lacks routes that this release needs; run `oceanway init`."""
