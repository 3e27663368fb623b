"""The TypeScript consumer example against a real server."""

import os
import shutil
import subprocess

import pytest

from packages.orbit.tests.kit.server import serving
from tests.kit.drivers.urls import url_of
from tests.kit.eventually import eventually
from tests.kit.serving import free_port
from tests.kit.tree import ROOT

BUILD = ROOT / "build/orbit-typescript"
PROGRAM = BUILD / "dist/consumer.js"


@pytest.mark.req("orbit:GEN-02", "orbit:LSE-31")
@pytest.mark.skipif(not (shutil.which("node") and PROGRAM.exists()), reason="needs Node; run .ci/orbit-typescript")
def test_the_example_applies_each_result_once(orbit_database, orbit_scene):
    """Exact text, a reconnect, a duplicate, a failed transaction, and a stop when the token is revoked."""
    source = (ROOT / "examples/orbit/typescript/consumer.ts").read_text()
    assert (BUILD / "consumer.ts").read_text() == source, "run .ci/orbit-typescript again"
    scene, port, subscription = orbit_scene, free_port(), orbit_scene.subscribe()
    settings = {"ORBIT_URL": f"http://127.0.0.1:{port}", "ORBIT_TOKEN": scene.owner.token}
    settings |= {"ORBIT_SUBSCRIPTION": subscription, "DATABASE_URL": url_of(orbit_database.dsn)}

    def acked():
        return scene.value("select count(*) from orbit.event_deliveries where state = 'ACKED'")

    scene.result(result_json='{"snapshot": 12345678901234567890.10, "s":"\\u0000é"}')
    scene.results(19)
    with subprocess.Popen(["node", PROGRAM], env=os.environ | settings) as process:
        try:
            with serving(orbit_database.dsn, port=port):
                eventually(lambda: acked() == 20)
            duplicate, _ = scene.results(2)
            scene.run("insert into inbox values (%s, %s)", subscription, duplicate["event_id"])
            scene.run("alter table task_results add constraint broken check (false) not valid")
            with serving(orbit_database.dsn, port=port):
                eventually(lambda: scene.rows("select 1 from orbit.audit_log where action = 'event.delivery.released'"))
                assert scene.value("select count(*) from inbox") == 21
                scene.run("alter table task_results drop constraint broken")
                eventually(lambda: acked() == 22)
            scene.run("update orbit.credentials set revoked_at = now()")
            with serving(orbit_database.dsn, port=port):
                assert process.wait(30) == 1
        finally:
            process.kill()
    expected = scene.rows("select snapshot_json from orbit.result_events where event_id <> %s", duplicate["event_id"])
    assert sorted(scene.rows("select snapshot from task_results")) == sorted(expected)
