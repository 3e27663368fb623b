"""`oceanway init` installs only on a server that is named."""

import pytest

from oceanway.runtime import installing
from seapost.errors import InvalidSetting


@pytest.mark.parametrize("server", ["", " "])
def test_an_empty_server_is_refused(server, tmp_path, monkeypatch):
    """An unset shell variable must not select libpq's default server."""
    monkeypatch.setenv("PGHOST", "/nonexistent")
    with pytest.raises(InvalidSetting, match="--server: must not be empty"):
        list(installing.prepare(tmp_path / "oceanway.toml", server=server, prefix="oceanway"))
