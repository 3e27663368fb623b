"""Values from an environment file with Windows line endings are accepted."""

import pytest

from orbit.sdk import ManagementClient
from tests.kit.commands import orbit


@pytest.mark.scenario
def test_a_trailing_carriage_return_is_ignored(orbit_server, orbit_scene, tmp_path):
    """By the commands and by the SDK."""
    env = {"ORBIT_DATABASE_URL": orbit_server.dsn + "\r", "ORBIT_AUDIT_DIRECTORY": f"{tmp_path}\r"}
    orbit_scene.run("update orbit.retention_policy set audit_seconds = 0")
    assert orbit("retention", "run", folder=tmp_path, env=env).code == 0
    assert list(tmp_path.rglob("*.jsonl.gz"))
    with ManagementClient(orbit_server.base_url + "\r", orbit_scene.owner.token + "\r") as client:
        assert not client.list_tasks().items


def test_an_unusable_database_url_is_named_but_not_quoted(tmp_path):
    """A lone carriage return counts as unset."""
    env = {"ORBIT_DATABASE_URL": "\r", "DATABASE_URL": "hunter2"}
    said = orbit("queues", "list", folder=tmp_path, env=env).stderr
    assert ("DATABASE_URL is set but" in said, "hunter2" in said) == (True, False)
