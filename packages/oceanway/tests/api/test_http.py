"""Authentication, tenants, idempotency keys and bad requests."""

import json
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from decimal import Decimal

import jsonschema
import psycopg
import pytest

from oceanway.api.keys import Scope, revoke_key
from oceanway.client import ApiError, Client, NotFound
from oceanway.installation.layout import Database
from seapost.database import checkout
from tests.kit.eventually import eventually
from tests.kit.server_defaults import frozen

RUN = {"id": "r", "account": "acme", "price_book": "mini", "reserve": "0.1"}


def test_every_operation_needs_its_documented_scope(api, http, tenant):
    """Without a valid key the status is 401, and with only the other scopes it is 403."""
    revoked = api.key(tenant)
    with api.pipeline.connect(Database.BILLING) as connection:
        revoke_key(connection, revoked.partition(".")[0])
    lacking = {scope: api.key(tenant, set(Scope) - {scope}) for scope in Scope}
    paths = http.get("/openapi.json").json()["paths"]
    assert len(paths) > 10
    for path, methods in paths.items():
        for method, operation in methods.items():
            keys = ("unknown", revoked, lacking[operation["description"].split("`")[-2]])
            answers = [http.request(method, path, json={}, headers={"authorization": f"Bearer {key}"}) for key in keys]
            assert [answer.status_code for answer in answers] == [401, 401, 403], path


@pytest.mark.scenario
def test_a_write_freeze_refuses_runs_and_fails_none(api, client, http, monkeypatch):
    """The API answers 503 while billing is frozen. A run that meets a frozen service is billed afterwards."""
    monkeypatch.setattr(checkout, "FREEZE_CHECK_SECONDS", 0)
    monkeypatch.setattr(checkout, "READ_ONLY_SECONDS_MAX", 0.3)
    with frozen(api.pipeline.databases[Database.BILLING].dsn):
        answers = [http.get("/readyz"), http.post("/v1/runs", json=RUN), http.get("/v1/accounts/acme")]
        assert [answer.status_code for answer in answers] == [503, 503, 200]
    eventually(lambda: http.post("/v1/runs", json=RUN).is_success)
    client.close_run("r", usage={"input_tokens": 1000})
    with frozen(api.pipeline.databases[Database.CORE].dsn), pytest.raises(psycopg.errors.ReadOnlySqlTransaction):
        api.forwarder.step(1000)

    def is_forwarded():
        with suppress(psycopg.errors.ReadOnlySqlTransaction):
            return api.forwarder.step(1000) == 0

    eventually(is_forwarded)
    api.settle()
    assert client.account("acme").available == Decimal("0.99985")


def test_tenants_are_isolated(api, client, http, tenant):
    """Another tenant sees nothing, can reuse every name, and cannot use the stored names."""
    client.admit("acme", "mini", reserve="0.1", run_id="r")
    with Client(api.url, api.key()) as other:
        assert (other.price_books(), other.runs(["r"])) == ([], [])
        for read, name in ((other.account, "acme"), (other.statement, "acme"), (other.close_run, "r")):
            with pytest.raises(NotFound):
                read(name)
        other.create_account("acme", "EUR")
        assert other.top_up("acme", 7, reference="first").available == 7
    assert client.account("acme").deposited == 1
    default = {"authorization": f"Bearer {api.key('default')}"}
    for path in ("/v1/accounts/{}|acme", "/v1/accounts/{}|acme/statement.csv", "/v1/runs/{}|r"):
        for prefix in (tenant, f"ow.api%2F{tenant}"):
            assert http.get(path.format(prefix), headers=default).status_code == 404
    for field in ("id", "account", "price_book"):
        body = RUN | {field: f"ow.api/{tenant}|{RUN[field]}"}
        assert http.post("/v1/runs", json=body, headers=default).status_code == 422


def test_the_longest_names_are_billed(api):
    """The tenant's prefix leaves room for 128 characters, and an ID can contain a vertical bar."""
    name, book = "auth0|".ljust(128, "4"), "b" * 128
    with Client(api.url, api.key("t" * 63), retry_seconds=0) as client:
        client.create_account(name)
        client.top_up(name, 5, reference=book)
        client.publish_prices(book, {"images": 2})
        client.close_run(client.admit(name, book, reserve=3, run_id=name).id, {"images": 1})
        api.settle()
        assert client.statement(name).total == 2


def test_an_idempotency_key_replays_the_first_response(api, client, http, tenant):
    """Concurrent and later repeats get the same bytes, which match the OpenAPI schema. Keys expire after a day."""

    def post(body):
        return http.post("/v1/runs", json=body, headers={"idempotency-key": "k"})

    assert post(RUN | {"reserve": 2}).status_code == 402
    with ThreadPoolExecutor(4) as threads:
        (first,) = {answer.text for answer in threads.map(post, [RUN] * 4)}
    jsonschema.validate(json.loads(first), {"$ref": "#/components/schemas/Run", **http.get("/openapi.json").json()})
    client.close_run("r", outcome="failed")
    api.forwarder.purge(10)
    assert post(RUN).text == first
    assert post(RUN | {"id": "other"}).json()["detail"].startswith("Idempotency-Key")
    api.sql("update api.request set created_at = now() - interval '25h' where tenant = %s", tenant)
    assert api.forwarder.purge(10) == 1
    assert post(RUN).json()["outcome"] == "failed"


def test_json_numbers_are_exact(http):
    """A number with more digits than a float or Python's default context holds is stored as written."""
    answer = http.post(
        "/v1/accounts/acme/top-ups", content='{"amount":1000.000000000000000000000000001,"reference":"x"}'
    )
    assert answer.json()["available"] == "1001.000000000000000000000000001"


def test_bad_requests_name_the_field_and_change_nothing(client, http):
    """Each is a problem document with a 4xx status."""
    client.create_account("euro", "EUR")
    client.admit("acme", "mini", reserve="0.1", run_id="open")
    before = client.account("acme"), client.run("open")
    usages = [
        {"input_tokens": -1},
        {"input_tokens": None},
        {"input_tokens": [1]},
        {"inptu_tokens": 1},
        {"\ud800\0": 1},
        {"total_tokens": 5},
        {"prompt_tokens": 1, "input_tokens": 2},
        {"prompt_tokens": 1, "prompt_tokens_details": {"cached_tokens": 2}},
        None,
    ]
    cases = [
        *[("runs", RUN | {"reserve": bad}, 422, "reserve") for bad in (0, -1, "NaN", "1e999", "1,5", True, 1e-40)],
        *[("runs", RUN | {"id": bad}, 422, "id") for bad in ("", "a/b", "..", "a\0", "\ud800", "x" * 129, 5)],
        *[("runs/open/close", {"usage": bad}, 422, "usage") for bad in usages],
        ("runs", RUN | {"reserved": 1}, 422, "reserved"),
        ("runs", RUN | {"account": "euro"}, 422, "price_book"),
        ("runs", RUN | {"price_book_version": "9"}, 404, "price_book"),
        ("runs", RUN | {"id": "open", "reserve": "0.2"}, 409, "id"),
        ("accounts", {"id": "x", "currency": "usd"}, 422, "currency"),
        ("accounts/acme/top-ups", {"amount": 2, "reference": "first"}, 409, "reference"),
        ("price-books", {"name": "x", "prices": {"seconds": 1}, "per": 3}, 422, "prices.seconds"),
        ("usage", {"records": [{}] * 1001}, 422, "records"),
        ("runs", b"{", 400, "JSON"),
        ("runs", b"[" * 100_000, 400, "JSON"),
        ("runs", b" " * (2**20 + 1), 413, "bytes"),
    ]
    for path, body, status, field in cases:
        answer = http.post(f"/v1/{path}", content=body if isinstance(body, bytes) else json.dumps(body))
        assert (answer.status_code, answer.headers["content-type"]) == (status, "application/problem+json"), body
        assert field in answer.json()["detail"]
    for query in ("start=2026", "start=2026-01-01T00:00", "start=2026-02-01&end=2026-01-01", "end=0001-01-01"):
        assert http.get(f"/v1/accounts/acme/statement?{query}").status_code == 422
    assert (client.account("acme"), client.run("open")) == before


def test_the_fast_path_answers_like_the_routes_and_obeys_a_revocation(api, client, tenant, monkeypatch):
    """Plain calls with a known key skip the routes' key lookup. Once revoked, that key changes nothing."""
    usage, keys = {"input_tokens": 1000}, [api.key(tenant) for _ in range(2)]
    with Client(api.url, keys[0]) as admitting, Client(api.url, keys[1]) as closing, monkeypatch.context() as patch:
        for one in (admitting, closing):
            one.account("acme")
        patch.delattr("oceanway.api.requests.find_key")
        answers = [admitting.admit("acme", "mini", reserve="0.1", run_id=name) for name in "ab"]
        answers[1] = closing.close_run("b", usage)
        patch.undo()
        assert answers == [client.run(name) for name in "ab"]
        before = client.account("acme")
        with api.pipeline.connect(Database.BILLING) as connection:
            for key in keys:
                revoke_key(connection, key.partition(".")[0])
        for request in (lambda: admitting.admit("acme", "mini", reserve="0.1"), lambda: closing.close_run("a", usage)):
            with pytest.raises(ApiError, match="revoked") as refused:
                request()
            assert refused.value.status == 401
    assert client.account("acme") == before
