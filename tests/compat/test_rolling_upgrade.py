"""The last release's real processes live through an upgrade and a rollback."""

import httpx
import pytest

from seapost.runtime.cli.exit_codes import ExitCode
from tests.compat.installation import empty
from tests.compat.rolling.deployments import OceanWay, OceanWayApart, Orbit, Release, Seapost
from tests.compat.upgrade_notes import assert_announced
from tests.kit.eventually import eventually
from tests.kit.fleet import PRELUDE
from tests.kit.tree import ROOT
from tests.tasks.test_one_attempt import OWN_LIMIT

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]

ENQUEUE = """
if __name__ == "__main__":
    from seapost.runtime import connect
    with connect() as connection:
        charge.enqueue(connection, 1)
"""


def _routes(url):
    paths = httpx.get(f"{url}/openapi.json", trust_env=False).raise_for_status().json()["paths"]
    return {f"{method.upper()} `{path}`" for path, methods in paths.items() for method in methods}


@pytest.mark.req("orbit:AUT-16")
@pytest.mark.parametrize("kind", [Seapost, Orbit, OceanWay, pytest.param(OceanWayApart, marks=pytest.mark.scenario)])
def test_the_last_release_works_until_post(last_release, kind):
    """Its processes survive the new `migrate`, restart, work beside new ones, and work after its own `migrate`."""
    with empty() as site:
        old, new, deployment = Release(site, last_release), Release(site, ROOT), kind(site)
        deployment.install(old)
        probes = deployment.refusals()  # Orbit's first `migrate` tries to read a table that it has yet to create
        with deployment.serving(old) as surviving:
            deployment.use(old, surviving)
            deployment.migrate(new)
            deployment.use(new, surviving)

        with deployment.serving(old) as restarted:
            deployment.use(old, restarted)
            with deployment.serving(new) as upgraded:
                deployment.use(old, restarted, upgraded)
                if kind is OceanWay:  # no generated page lists its routes
                    assert_announced(_routes(restarted) - _routes(upgraded))

        deployment.migrate(old)
        with deployment.serving(old) as rolled_back:
            deployment.use(old, rolled_back)
        if kind is Orbit:  # its checker refuses a member that it does not know
            old.run("orbit events export facts.jsonl")
            old.run("orbit events verify facts.jsonl")
            customer = "orbit bootstrap --namespace shop --application acme --queue billing --event-access"
            new.run("orbit credentials reach --namespace shop --all-results web")
            assert "would share queue billing" in old.run(customer, code=1).stderr
            assert old.run(f"{customer} --own-results").document["own_results"] is True

        deployment.migrate(new, "--post")
        with deployment.serving(new) as finished:
            deployment.use(new, finished)
        assert deployment.refusals() == probes
        deployment.assert_refused(old)


@pytest.mark.scenario
@pytest.mark.req("DLV-27")
def test_a_rollback_repeats_no_call_with_one_attempt(last_release):
    """The last release's worker fails the call that a new one has started, and runs its hook."""
    with empty() as site:
        old, new, worker = Release(site, last_release), Release(site, ROOT), "seapost dispatch --app app:jobs"
        site.env["SEAPOST_DATABASE_DSN"] = site.dsn()
        (site.folder / "app.py").write_text(PRELUDE + OWN_LIMIT + ENQUEUE)
        old.run("seapost migrate --app app:jobs")
        new.run("seapost migrate --app app:jobs")
        new.run("app.py")
        with new.running(worker, code=ExitCode.NOT_DRAINED, SEAPOST_DISPATCHER_DRAIN_SECONDS="0"):
            eventually((notes := site.folder / "notes").exists, deadline_seconds=60)
        (site.folder / "deployed").touch()
        with old.running(worker):
            eventually(
                lambda: site.deliveries("postgres").keys().isdisjoint({"pending", "leased"}), deadline_seconds=60
            )
        assert notes.read_text().splitlines() == ["charge 1", "alert 1"]
