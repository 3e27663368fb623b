"""The installed version, for programs that need nothing else of the telemetry."""

from importlib import metadata


def release() -> str:
    """The installed version of Seapost."""
    try:
        return metadata.version("seapost")
    except metadata.PackageNotFoundError:
        return "unknown"
