"""The key that `oceanway up` saves goes only to the URL that it saves."""

import json

import pytest

from oceanway.client import Client
from oceanway.client.transport import CREDENTIALS_FILE
from seapost.errors import InvalidSetting

pytestmark = pytest.mark.req("REF-59")


@pytest.mark.parametrize(("key", "message"), [(None, "is not set"), (" ", "is not set"), ("é", "must be a key")])
def test_another_url_needs_its_own_key(monkeypatch, tmp_path, key, message):
    """The error tells a missing key from a wrong one."""
    monkeypatch.chdir(tmp_path)
    CREDENTIALS_FILE.parent.mkdir()
    CREDENTIALS_FILE.write_text(json.dumps({"url": "http://127.0.0.1:1", "key": "saved"}))
    monkeypatch.setenv("OCEANWAY_API_URL", "http://127.0.0.1:2")
    monkeypatch.delenv("OCEANWAY_API_KEY", raising=False)
    with pytest.raises(InvalidSetting, match=f"OCEANWAY_API_KEY: {message}"):
        Client(key=key)
