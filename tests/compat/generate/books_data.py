"""Writes `stored/RELEASE/books.tar.xz`: OceanWay's payments, credit, debt, closed months, imports and windows."""

import sys
from datetime import UTC, date, datetime
from importlib import import_module
from pathlib import Path

from oceanway.client import UsageRecord
from tests.compat import since
from tests.compat.books import answers, import_usage, post, post_windows
from tests.compat.installation import empty
from tests.compat.services import oceanway_api


def _day(text):
    return datetime.fromisoformat(text).replace(tzinfo=UTC)


def _record(client, name, account, day, usage, **fields):
    record = UsageRecord(id=name, account=account, price_book="model", usage=usage, occurred_at=_day(day), **fields)
    assert [one.status for one in client.record([record])] == ["accepted"]


def _call(client, name, account, tokens):
    client.admit(account, "model", reserve=2 * tokens, run_id=name)
    client.close_run(name, {"input_tokens": tokens})


def _open_accounts(client):
    """A token costs 1 until December 2024, then 2, and 3 from a day that is still to come; half of that in a batch."""
    for price, start in ((1, date(2024, 1, 1)), (2, date(2024, 12, 1)), (3, date(2025, 6, 1))):
        prices = {"input_tokens": 2 * price, "input_tokens__batch": price}
        client.publish_prices("model", prices, per=2, version=str(price), effective_at=start)
    for account, cash in {
        "acme": 1_000,
        "promo": 100,
        "debtor": 10,
        "importer": 100,
        "undone": 100,
        "busy": 500,
    }.items():
        client.create_account(account)
        client.top_up(account, cash, reference=f"pay-{account}", occurred_at=_day("2024-11-02"))


def _write_history(site, pipeline, client):
    """Two closed months with later adjustments, and one account for each kind of balance."""
    client.top_up("acme", 200, reference="second", occurred_at=_day("2024-12-03"))
    client.refund("acme", 50, reference="refund", top_up="second", occurred_at=_day("2024-12-04"))
    client.top_up("acme", 70, reference="mistake")
    client.void("acme", "mistake")
    _record(client, "november", "acme", "2024-11-10", {"input_tokens": 10}, tags={"project": "search"})
    _record(client, "december", "acme", "2024-12-10", {"input_tokens": 10}, tags={"project": "Zoë"})
    _record(client, "batch", "acme", "2024-12-11", {"input_tokens": 8, "service_tier": "batch"})
    _call(client, "owed", "debtor", 5)
    post_windows(site, pipeline)
    client.close_period("2024-11", time_zone="Europe/Berlin")
    client.close_period("2024-12")

    client.correct("november", {"input_tokens": 15})
    client.correct("december", {"input_tokens": 7})
    _record(client, "late", "acme", "2024-12-20", {"input_tokens": 2}, tags={"project": "search"})
    client.correct("owed", {"input_tokens": 8})
    client.set_low_balance("debtor", 5)
    client.grant_credit("promo", 30, reference="expiring", expires_at=_day("2025-03-01"))
    client.grant_credit("promo", 5, reference="lasting")
    _call(client, "on-credit", "promo", 10)
    import_usage(site, "undone")
    client.undo_import(client.imports()[0].id)
    import_usage(site, "importer")
    for name in ("raised", "lowered"):
        _call(client, name, "busy", 10)
    post_windows(site, pipeline)


def _break_stream(site, client):
    """Two calls in review. Only the hold of the broken stream has an end."""
    client.create_account("outage")
    client.top_up("outage", 100, reference="pay-outage")
    for name, reserve in {"broken": 30, "uncounted": 20}.items():
        client.admit("outage", "model", reserve=reserve, run_id=name)
        post(site, f"runs/{name}/review", cause="no_count", detail="-", broken=name == "broken")
    assert client.account("outage").available == 50


def write(site, release):
    """Leave the account `busy` with calls and windows at each stage, and from 0.4.0 on limits and payments."""
    site.run("oceanway init --server user=postgres")
    line = "oceanway key create --tenant default --json --scope read --scope meter --scope manage"
    key = site.client["key"] = site.run(line).document["key"]
    with site.pipeline() as pipeline, oceanway_api(site) as connect, connect(key) as client:
        _open_accounts(client)
        _write_history(site, pipeline, client)
        if release != "0.3.0":
            import_module(f"{__package__}.payments_data").write(site, pipeline, client)
        if release in since("0.5.0"):
            import_module(f"{__package__}.payments_data").write_reviews_and_tax(site, pipeline, client)
        if release in since("0.7.0"):
            import_module(f"{__package__}.payments_data").write_separate_refunds(pipeline, client)
        if release in since("0.8.0"):
            _break_stream(site, client)
        site.client["answers"] = answers(client)
        client.correct("raised", {"input_tokens": 11})
        client.correct("lowered", {"input_tokens": 9})
        _call(client, "in-closed-window", "busy", 1)
        _record(client, "in-open-window", "busy", "2025-01-15", {"input_tokens": 2})
        for name in ("open", "reported", "silent"):
            client.admit("busy", "model", reserve=20, run_id=name, tags={"stage": name})
        client.report("reported", {"input_tokens": 3})
    close = """update api.spending_window set state = 'closed', due_at = now()
    where state = 'open' and account = 'busy' and month = '2025-02-01' returning 1"""
    assert len(site.rows("oceanway_billing", close)) == 1


if __name__ == "__main__":
    with empty() as installation:
        write(installation, Path(sys.argv[1]).name)
        installation.save(Path(sys.argv[1], "books.tar.xz"))
