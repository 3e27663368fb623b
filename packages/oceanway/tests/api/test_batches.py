"""What a provider's Batch API returns costs the batch price, once. The values are made up."""

import json
from decimal import Decimal
from types import SimpleNamespace

import pytest

from oceanway.client import InvalidRequest, UsageRecord

pytestmark = pytest.mark.req("REF-63")

PRICES = {"input_tokens": 2, "output_tokens": 10, "input_tokens__batch": 1, "output_tokens__batch": 5}
LONG = {f"{unit}__above_200k": 2 * price for unit, price in PRICES.items()}
HALF, FULL = Decimal("0.0015"), Decimal("0.003")
"""What 1,000 input and 100 output tokens cost."""
ERROR = {"code": "batch_expired", "message": "The request has expired."}


def completion(n):
    """Even in a batch, it names the standard tier."""
    usage = {"prompt_tokens": 1000, "completion_tokens": 100, "total_tokens": 1100}
    choice = {"index": 0, "message": {"role": "assistant", "content": "Yes."}, "finish_reason": "stop"}
    body = {"id": f"chatcmpl-{n}", "object": "chat.completion", "created": 1770000000 + n, "model": "nano"}
    return body | {"choices": [choice], "usage": usage, "service_tier": "default"}


def message(n):
    """On Vertex AI and Bedrock, Claude's names no tier."""
    body = {"id": f"msg_{n}", "type": "message", "model": "nano", "content": [], "stop_reason": "end_turn"}
    return body | {"usage": {"input_tokens": 1000, "output_tokens": 100}}


def generated(n):
    """Gemini's response."""
    usage = {"promptTokenCount": 1000, "candidatesTokenCount": 100, "totalTokenCount": 1100}
    body = {"responseId": f"r{n}", "modelVersion": "nano", "candidates": [{"finishReason": "STOP"}]}
    return body | {"usageMetadata": usage | {"trafficType": "ON_DEMAND"}}


def openai(n, body=None, status=200):
    """A line of OpenAI's output file."""
    response = {"status_code": status, "request_id": f"r-{n}", "body": body or completion(n)}
    return {"id": f"batch_req_{n}", "custom_id": f"job-{n}", "response": response, "error": None}


def anthropic(n, label=None):
    """A line of Anthropic's results."""
    return {"custom_id": label or f"job-{n}", "result": {"type": "succeeded", "message": message(n)}}


def vertex(n, response):
    """A line of Vertex AI's predictions."""
    status = "" if response else "Bad Request"
    return {"status": status, "processed_time": f"2026-02-02T02:40:{n:02}Z", "request": {}, "response": response}


def batch(count=1, **members):
    """OpenAI's object for that many requests."""
    usage = {"input_tokens": 1000 * count, "output_tokens": 100 * count, "total_tokens": 1100 * count}
    usage |= {"input_tokens_details": {"cached_tokens": 0}, "output_tokens_details": {"reasoning_tokens": 0}}
    return {"id": "batch_1", "object": "batch", "model": "nano", "status": "completed", "usage": usage} | members


class InlinedResponse(SimpleNamespace):
    """As in Gemini's SDK."""


FORMATS = {  # a served line, the failed ones, and the options that the file needs
    "openai": (openai, [openai(8, {"error": ERROR}, 400), openai(9) | {"response": None, "error": ERROR}], []),
    "anthropic": (
        anthropic,
        [
            {"custom_id": "a", "result": {"type": "errored", "error": ERROR}},
            anthropic(9) | {"result": {"type": "expired"}},
        ],
        [],
    ),
    "gemini": (lambda n: {"key": f"job-{n}", "response": generated(n)}, [{"key": "a", "error": ERROR}], []),
    "vertex": (lambda n: vertex(n, generated(n)), [vertex(9, {})], ["--column=time=processed_time"]),
    "bedrock": (
        lambda n: {"recordId": f"job-{n}", "modelInput": {}, "modelOutput": message(n)},
        [{"recordId": "a", "modelInput": {}, "error": ERROR}],
        [],
    ),
}


@pytest.fixture
def load(client, oceanway, tmp_path):
    """Give a function that imports JSON lines, and returns the exit code with the result or the error."""
    client.top_up("acme", 100, reference="more")
    client.publish_prices("nano", PRICES | LONG, per=10**6, rules=3, context_tokens=400_000)

    def load(rows, *options):
        (path := tmp_path / "results.jsonl").write_text("".join(json.dumps(one) + "\n" for one in rows))
        code, out, error = oceanway("import", str(path), "--account=acme", *options, "--json")
        return code, json.loads(out) if code in {0, 7} else out + error

    return load


def bill(client, reported, book="nano"):
    """The total of a metered call."""
    with client.meter("acme", book, reserve=1) as call:
        return call.report(reported).total


def record(client, name, usage, book="nano"):
    """The result of one record."""
    return client.record([UsageRecord(id=name, account="acme", price_book=book, usage=usage)])[0]


@pytest.mark.parametrize("name", FORMATS)
def test_an_output_file_costs_the_batch_price_once(client, load, name):
    """Its failed requests are free."""
    served, failed, options = FORMATS[name]
    lines = [*failed, *map(served, range(3))]
    code, result = load(lines, *options)
    assert (code, result["accepted"], result["skippedRows"]["idle"]) == (0, 3, len(failed))
    assert load(lines, *options)[1]["duplicates"] == 3
    assert load([served(3)], *options, "--price-book=nano")[1]["accepted"] == 1
    assert load(failed, *options)[0] == 0
    assert client.account("acme").charged == 4 * HALF


@pytest.mark.parametrize("name", FORMATS)
@pytest.mark.usefixtures("load")
def test_a_result_costs_the_batch_price_in_a_report_and_a_record(client, name):
    """A failed one costs nothing, so a loop over the results needs no condition."""
    served, failed, _ = FORMATS[name]
    assert (bill(client, served(1)), record(client, "one", served(2)).amount) == (HALF, HALF)
    for number, one in enumerate(failed):
        assert (bill(client, one), record(client, f"failed-{number}", one).amount) == (0, 0)
    with pytest.raises(InvalidRequest, match="must come from one response"):
        bill(client, [served(1), served(2)])


@pytest.mark.usefixtures("load")
def test_the_sdks_objects_are_results_too(client):
    """Anthropic's and Gemini's SDKs return objects for them."""
    outcome = SimpleNamespace(type="succeeded", message=message(1))
    assert bill(client, SimpleNamespace(custom_id="a", result=outcome)) == HALF
    assert bill(client, InlinedResponse(response=generated(1), error=None)) == HALF
    assert bill(client, InlinedResponse(response=None, error=ERROR)) == 0


def test_a_batchs_sum_never_gets_a_long_context_price(client, load):
    """One long request does, in the tier `batch`."""
    assert (bill(client, batch(500)), record(client, "one", batch(500)).amount) == (500 * HALF, 500 * HALF)
    assert load([batch(500, status="expired")])[1]["amounts"] == {"USD": "0.75"}
    long = completion(1) | {"usage": {"prompt_tokens": 300_000, "completion_tokens": 0}}
    assert bill(client, openai(1, long)) == Decimal("0.6")


@pytest.mark.parametrize(
    ("reported", "rule"),
    [
        (batch(status="cancelling"), "not final while the batch's status is cancelling"),
        (batch(usage=None), "missing from the batch"),
        ({"id": "msgbatch_1", "type": "message_batch"}, "missing from the batch"),
        (openai(1, completion(1) | {"usage": None}), "missing from the response"),
        (anthropic(1) | {"result": {"type": "succeeded"}}, "missing from the response"),
    ],
)
@pytest.mark.usefixtures("load")
def test_a_batch_without_a_final_count_is_refused(client, reported, rule):
    """The message names the cause."""
    with pytest.raises(InvalidRequest, match=rule):
        bill(client, reported)


@pytest.mark.usefixtures("load")
def test_a_line_with_a_count_is_billed_whatever_its_status(client):
    """A tool may have saved the status as text."""
    assert bill(client, openai(1, status="200")) == HALF


def test_a_price_book_without_batch_prices_rejects_a_result(client):
    """It never gets the standard price."""
    assert "add input_tokens__batch to the price book" in record(client, "one", openai(1), "mini").problem.detail


@pytest.mark.usefixtures("load")
def test_a_correction_with_a_result_stays_in_its_tier(client):
    """The result shows the tier, so it need not be named."""
    run = record(client, "one", batch(2)).run
    assert client.correct(run, batch(1)).total == HALF


def test_a_log_with_similar_columns_is_no_batch(client, load):
    """Its rows cost the standard price, also if they name an error."""
    tokens = {"model": "nano", "input_tokens": 1000, "output_tokens": 100}
    rows = [
        {"id": "a", "custom_id": "a", "response": None, "error": "timeout"} | tokens,
        {"id": "b", "processed_time": 12, "status": "ok", "response": "Yes."} | tokens,
    ]
    assert load(rows)[1]["accepted"] == 2
    assert load([{"id": "c", "model": "nano", "key": "k", "response": generated(1)}], "--column=usage=response")[0] == 0
    assert bill(client, {"response": generated(2)}) == FULL
    assert client.account("acme").charged == 4 * FULL
    assert "no usage column" in load([{"id": "d", "processed_time": 12, "status": "ok", "prompt": 1000}])[1]


def test_what_was_billed_without_its_batch_keeps_its_amount(client, load):
    """The responses alone, and a batch's usage alone, cost the standard price. Their batch then repeats them."""
    load(map(completion, range(3)))
    record(client, "batch_1", batch()["usage"])
    dated = {"time": "2026-02-02 10:00:05", "model": "nano"}
    load([dated | {"usage": batch(2)["usage"]}])
    assert client.account("acme").charged == 6 * FULL
    assert load(map(openai, range(3)))[1]["duplicates"] == 3
    assert load(map(openai, range(3)), "--column=usage=response")[1]["duplicates"] == 3
    assert record(client, "batch_1", batch()).status == "duplicate"
    assert load([dated | {"usage": batch(2)}])[1]["duplicates"] == 1
    assert client.account("acme").charged == 6 * FULL


def test_results_that_are_billed_under_their_labels_are_not_billed_again(client, load):
    """Another batch may use the same labels."""
    lines, options = list(map(anthropic, range(3))), ("--column=id=custom_id", "--column=usage=result")
    assert load(lines, "--price-book=nano", *options)[1]["accepted"] == 3
    assert load(lines, "--price-book=nano", *options)[1]["duplicates"] == 3
    assert "3 of 3 new rows are billed already under their custom_id" in load(lines)[1]
    assert client.account("acme").charged == 3 * HALF
    other = anthropic(5, "job-0")
    other["result"]["message"]["usage"]["output_tokens"] = 0
    assert load([other])[1]["accepted"] == 1
