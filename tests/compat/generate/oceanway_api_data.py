"""Adds a tenant of the HTTP API to the OceanWay bundle: keys, two price book versions, and runs in each state."""

from contextlib import contextmanager

import psycopg

from tests.compat.services import oceanway_api
from tests.kit.eventually import eventually


def _key(site, *scopes):
    return site.run(f"oceanway key create --tenant shop --json --scope {' --scope '.join(scopes)}").document["key"]


@contextmanager
def tenant(site, pipeline, release):
    """Settle runs before the block. After it, leave work that a blocked forwarder has not passed on."""
    own_run = {} if release == "0.2.0" else {"own_run": True}  # `books_data` has the calls that share a window
    keys = site.client["keys"] = {"all": _key(site, "read", "meter", "manage")}
    keys |= {"reader": _key(site, "read"), "revoked": _key(site, "read")}
    site.run(f"oceanway key revoke {keys['revoked'].partition('.')[0]}")
    with (
        psycopg.connect(site.dsn("oceanway_gateway")) as gateway,
        oceanway_api(site) as connect,
        connect(keys["all"]) as client,
    ):
        client.create_account("acme")
        client.top_up("acme", 10, reference="first")
        client.publish_prices("mini", {"input_tokens": "0.15"}, per=1_000_000)
        for run_id in ("settled", "corrected", "closed", "open"):
            client.admit("acme", "mini", reserve=1, run_id=run_id, **own_run)
        for run_id in ("settled", "corrected"):
            client.close_run(run_id, {"input_tokens": 1_001})

        def settled():
            pipeline.settle()
            return {run.state for run in client.runs(["settled", "corrected"])} == {"settled"}

        eventually(settled, what="two bills")
        client.publish_prices("mini", {"input_tokens": "0.30"}, per=1_000_000, version="2")
        yield
        gateway.execute("lock table seapost.event in share mode")
        client.correct("corrected", {"input_tokens": 2_001})
        client.close_run("closed", {"input_tokens": 3_001})
        client.admit("acme", "mini", reserve=1, run_id="expired", **own_run)
        client.report("expired", {"input_tokens": 4_001})
        eventually(lambda: site.rows("postgres", "select from pg_locks where not granted"), what="the forwarder")
