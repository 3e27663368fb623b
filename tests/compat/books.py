"""What the writer and the test of the books bundle share."""

from datetime import date

import httpx

from tests.kit.eventually import eventually

USAGE = "time,input_tokens,team\n2025-01-10T08:00:00Z,3,red\n2025-01-10T08:00:01Z,4,red\n2025-01-11T09:30:00Z,5,blue\n"
"""Its rows have no IDs, so a repeated import must derive the ones that the release stored."""


def import_usage(site, account):
    """Import `USAGE` with the command."""
    (site.folder / "usage.csv").write_text(USAGE, encoding="utf-8")
    line = f"oceanway import usage.csv --account {account} --price-book model --tag team=team --json"
    return site.run(line, OCEANWAY_API_KEY=site.client["key"]).document


def post(site, path, **body):
    """Call a route for which the client has no method."""
    url, headers = f"{site.env['OCEANWAY_API_URL']}/v1/{path}", {"authorization": f"Bearer {site.client['key']}"}
    return httpx.post(url, json=body, headers=headers, timeout=60, trust_env=False).raise_for_status().json()


def post_windows(site, pipeline):
    """Close every window, and run the pipeline until the ledger has them and every run is settled."""
    busy = """select where api.window_close_v1() > 0
    union all select from api.call where run_due_at is not null
    union all select from api.spending_window where due_at is not null
    union all select from api.run where forward_at is not null"""

    def finished():
        for database in pipeline.databases:
            site.rows(f"oceanway_{database}", "select from seapost.delivery_recover_v2(100, '0', null)")
        is_forwarded = not site.rows("oceanway_billing", busy)
        pipeline.settle()
        return is_forwarded

    eventually(finished, what="posted windows", deadline_seconds=90)


def answers(client):
    """The responses that neither time nor the work in flight changes."""
    lists = {
        "accounts": [client.account(name) for name in ("acme", "debtor", "importer", "undone")],
        "entries": client.entries("acme"),
        "periods": client.periods(),
        "statements": [client.statement("acme", period=month) for month in ("2024-11", "2024-12", "2025-01")],
        "ranges": [client.statement(name, date(2024, 1, 1), date(2025, 3, 1)) for name in ("debtor", "importer")],
        "price books": client.price_books(),
        "imports": client.imports(),
        "runs": client.list_runs("acme").runs,
        "totals": [*client.totals("project", "acme"), *client.totals("team", "importer")],
        "cases": client.cases(),
    }
    return {name: [one.model_dump(mode="json") for one in items] for name, items in lists.items()}
