"""The message for a missing extra of `seapost-oceanway`."""


def needs(what: str, extra: str) -> str:
    """Say what to install. A `pip` command with the bare names could fetch other packages from an index."""
    remedy = f"install `seapost` and `seapost-oceanway[{extra}]` in one command, from the same repository as OceanWay."
    return f"{what} needs the `{extra}` extra: {remedy}"
