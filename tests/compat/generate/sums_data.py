"""Writes `stored/RELEASE/sums.tar.xz`: OceanWay's imported sums, a markup, an undated price change, killed calls."""

import json
import sys
from pathlib import Path
from uuid import uuid4

from tests.compat.installation import empty
from tests.compat.services import oceanway_api

HEADER = "start_time,end_time,num_model_requests,model,api_key_id,input_tokens,output_tokens,input_cached_tokens"
FILES = {
    "day.csv": f"{HEADER}\n1736035200,1736121600,2,large,a,3000000,0,0\n",
    "hour.csv": f"{HEADER}\n1736071200,1736074800,1,large,a,1000000,0,0\n",
    "prices.json": json.dumps({"marked": {"input_cost_per_token": 10}}),
    "lower.json": json.dumps({"marked": {"input_cost_per_token": 5}}),
}
"""The hour lies within the day."""


def write(site):
    """The day and the first prices are imported. Two calls of `meter` have lost their program."""
    for name, text in FILES.items():
        (site.folder / name).write_text(text, encoding="utf-8")
    site.run("oceanway init --server user=postgres")
    line = "oceanway key create --tenant default --json --scope read --scope meter --scope manage"
    key = site.client["key"] = site.env["OCEANWAY_API_KEY"] = site.run(line).document["key"]
    with oceanway_api(site) as connect, connect(key) as client:
        client.create_account("acme")
        client.top_up("acme", 100, reference="first")
        client.publish_prices("large", {"input_tokens": 2, "output_tokens": 10}, per=10**6)
        site.run("oceanway import day.csv --account acme --column time=start_time")
        site.run("oceanway prices import prices.json --markup 20")

        client.publish_prices("changed", {"input_tokens": 1}, per=1, version="1")
        client.close_run(client.admit("acme", "changed", reserve=1).id, {"input_tokens": 1})
        client.publish_prices("changed", {"input_tokens": 3}, per=1, version="2")
        for name, own_run in {"call": False, "run": True}.items():
            client.admit("acme", "changed", reserve=10, run_id=name, own_run=own_run, attempt_id=uuid4())


if __name__ == "__main__":
    with empty() as installation:
        write(installation)
        installation.save(Path(sys.argv[1], "sums.tar.xz"))
