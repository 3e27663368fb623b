"""A key for one account reads its balances, entries, calls and statements, and nothing else."""

import re

import httpx
import pytest
from fastapi.testclient import TestClient

from oceanway.api import keys
from oceanway.api.app import create_app
from oceanway.api.routes.base import new_router
from oceanway.cli.commands import keys as commands
from oceanway.cli.main import run as oceanway
from oceanway.client import ApiError, Client, NotFound
from oceanway.installation.layout import Database

USAGE = {"input_tokens": 1000}
ALLOWED = {
    ("get", "/v1/accounts"),
    ("get", "/v1/accounts/{account}"),
    ("get", "/v1/accounts/{account}/entries"),
    ("get", "/v1/accounts/{account}/statement"),
    ("get", "/v1/accounts/{account}/statement.csv"),
    ("get", "/v1/runs"),
    ("get", "/v1/runs/{run}"),
    ("get", "/v1/totals"),
    ("post", "/v1/runs/lookup"),
}


@pytest.fixture
def key(api, client, tenant):
    """The key of `acme`, which has the calls `acme-1` and `acme-2`. The account `rival` has two as well."""
    client.create_account("rival")
    client.top_up("rival", 7, reference="rival")
    for name in ("acme-1", "rival-1", "acme-2", "rival-2"):
        account = name[:-2]
        client.close_run(client.admit(account, "mini", reserve="0.1", run_id=name, tags={"user": name}).id, USAGE)
    with api.pools[Database.BILLING].connection() as billing:
        return keys.create_account_key(billing, "acme", tenant)


@pytest.mark.scenario
def test_every_route_refuses_the_key_or_keeps_to_its_account(api, key):
    """Another account and its calls get the answers of names that do not exist."""
    with httpx.Client(base_url=api.url, headers={"authorization": f"Bearer {key}"}, trust_env=False) as http:

        def send(method, path, name, **options):
            url = re.sub(r"\{\w+}", f"{name}-1", path.replace("{account}", name))
            return http.request(method, url, json={"ids": [f"{name}-1"]}, **{"params": {"by": "user"}} | options)

        routes = {(method, path) for path, some in http.get("/openapi.json").json()["paths"].items() for method in some}
        assert routes > ALLOWED
        for route in routes - ALLOWED:
            answer, anonymous = send(*route, "acme"), send(*route, "acme", headers={"authorization": ""})
            assert answer.status_code == (403 if anonymous.status_code == 401 else anonymous.status_code), route
        for route in ALLOWED:
            own = send(*route, "acme")
            assert (own.status_code, "rival" in own.text) == (200, False), route
            for named in ([], ["{}"], ["{}", "acme"], ["acme", "{}"]):
                answers = set()
                for name in ("rival", "ghost"):
                    answer = send(*route, name, params={"by": "user", "account": [one.format(name) for one in named]})
                    answers.add((answer.status_code, answer.text.replace(f"{name}-1 does not exist", "")))
                    assert not named or answer.status_code == 403
                assert len(answers) == 1, route
                assert "rival" not in answers.pop()[1], route


def test_a_new_route_is_closed_to_the_key(api, key):
    """Even one that asks for no scope."""
    app, router = create_app(api.pools[Database.BILLING]), new_router()
    router.get("/new")(lambda: "open")
    app.include_router(router)
    answers = [TestClient(app).get("/v1/new", headers={"authorization": f"Bearer {one}"}) for one in (key, api.key())]
    assert [answer.status_code for answer in answers] == [403, 200]


@pytest.mark.scenario
def test_the_key_reads_what_the_seller_does(api, client, key):
    """Except for the window. Another account's cursor and purged calls reveal nothing."""
    with Client(api.url, key) as customer:
        assert customer.accounts() == [customer.account("acme")] == [client.account("acme")]
        assert customer.accounts(after="acme") == []
        assert customer.statement_csv("acme") == client.statement_csv("acme")
        assert customer.totals("user") == client.totals("user", "acme")
        assert customer.run("acme-1") == client.run("acme-1").model_copy(update={"window": None})
        page = customer.list_runs(after=client.list_runs("rival", limit=1).next)
        assert [(one.id, one.window) for one in page.runs] == [("acme-2", None), ("acme-1", None)]
        api.settle()
        for _ in range(20):  # one window at a time, including those of earlier tests
            api.sql("select api.window_purge_v1(window_id, sha256(lines)) from api.window_export_v1('0')")
        assert client.runs(["rival-1"]) == []
        with pytest.raises(NotFound):
            customer.run("rival-1")


def test_the_key_has_none_of_the_tenants_scopes(api, tenant, key):
    """It is found with its account."""
    with api.pipeline.connect(Database.BILLING) as billing:
        assert keys.find_key(billing, key).account == "acme"
        assert not set(keys.find_key(billing, key).scopes) & set(keys.Scope)
        assert keys.find_key(billing, key).tenant == tenant


@pytest.mark.usefixtures("client")
def test_the_command_creates_lists_and_revokes_it(api, tenant, monkeypatch, capsys):
    """The account must exist, and the key cannot be given a scope that writes."""
    monkeypatch.setattr(commands, "_connect", lambda _config: api.pools[Database.BILLING].connection())
    create = ["key", "create", "--tenant", tenant]
    for wrong in ([], ["--account", "acne"], ["--account", ""], ["--account", "acme", "--scope", "meter"]):
        assert oceanway([*create, *wrong]) != 0
    assert oceanway(["key", "create", "--account", f"ow.api/{tenant}|acme"]) != 0
    assert oceanway([*create, "--account", "acme"]) == 0
    key = capsys.readouterr().out.strip()
    assert oceanway(["key", "list"]) == 0
    assert capsys.readouterr().out.split()[-1] == "acme"
    monkeypatch.setenv("OCEANWAY_API_URL", api.url)
    monkeypatch.setenv("OCEANWAY_API_KEY", key)
    assert (oceanway(["account", "show", "acme"]), "first" in capsys.readouterr().out) == (0, True)
    with Client(api.url, key) as customer:
        assert customer.account("acme").balance == 1
        assert oceanway(["key", "revoke", key.partition(".")[0]]) == 0
        with pytest.raises(ApiError, match="revoked"):
            customer.account("acme")
