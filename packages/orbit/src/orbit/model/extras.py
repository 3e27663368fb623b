"""The message for an installation that has only the client."""


def needs_server(what: str) -> str:
    """Say what to install. A `pip` command with the bare names could fetch other packages from an index."""
    remedy = "install `seapost` and `seapost-orbit[server]` in one command, from the same repository as Orbit."
    return f"{what} needs the `server` extra: {remedy}"
