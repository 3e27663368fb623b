"""The type of a failure: its text, its inference, its wire form, and what the policy makes of it."""

import itertools
import json
import random
from dataclasses import replace

import pytest

from seapost import Retry
from seapost.dispatcher import DestinationSettings, policy
from seapost.inbox.failures import outcome_of
from seapost.model.causes import SKIPPED
from seapost.model.failure import Blame, Failure, Want
from seapost.model.outcome import RETRYABLE_CODES, ErrorCode, NonRetryable, Retryable
from seapost.runtime import load_settings
from seapost.transport import decode_response, encode_response
from seapost.transport.deadline import BUSY, RUNNING
from seapost.transport.headers import last_attempts, with_last_attempts
from tests.kit.consumer import claim, request_of

pytestmark = pytest.mark.req("RTY-01")

DAY, ID = 86_400, "0123456789abcdef"
SHIPPED = DestinationSettings(name="billing").resolved()


def own(**arguments):
    """The outcome of a handler's `Retry`."""
    return outcome_of(Retry(**arguments), "opaque", failure=Failure(Blame.EVENT))


def decisions(outcome, settings=SHIPPED, **changes):
    """The decisions of 50 seeds."""
    return [policy.decide(settings, replace(claim(), **changes), outcome, random.Random(seed)) for seed in range(50)]


def test_every_failure_survives_its_text():
    """A later release may append words. Other text is no failure."""
    for values in itertools.product(Blame, (False, True), (None, *Want)):
        assert Failure.parse(str(Failure(*values))) == Failure.parse(f"{Failure(*values)} more=1") == Failure(*values)
    assert Failure.parse("event revision=12") == Failure(Blame.EVENT, wants=Want.REVISION, revision=12)
    assert {Failure.parse(text) for text in (None, "", "events", "weather", "event\n", "event É")} == {None}


@pytest.mark.parametrize(
    ("outcome", "meaning"),
    [
        (Retryable(ErrorCode.DEFERRED, f"handler-Retry-0ff{ID}"), "event"),
        (Retryable(ErrorCode.DEPENDENCY_UNAVAILABLE, f"handler-Reject-{ID}"), "event may_have_applied"),
        (NonRetryable(ErrorCode.HANDLER_REJECTED, f"handler-CardDeclined-{ID}"), "event"),
        (NonRetryable(ErrorCode.SCHEMA_UNKNOWN, "no_handler"), "event handler"),
        (Retryable(ErrorCode.DEPENDENCY_UNAVAILABLE, f"database-PoolTimeout-0ff{ID}"), "consumer"),
        (Retryable(ErrorCode.DEPENDENCY_UNAVAILABLE, "delivery_set_requested"), "none definition"),
        (Retryable(ErrorCode.REVISION_GAP, f"revision_gap-{26:016x}"), "event revision=26"),
        (Retryable(ErrorCode.DEFERRED, "no_results"), "consumer may_have_applied"),
        (Retryable(ErrorCode.DEFERRED, reached=False), "network"),
        (Retryable(ErrorCode.TIMEOUT, answered=False), "network may_have_applied"),
        (Retryable(ErrorCode.WORKER_STOPPED), "none"),
    ],
)
def test_a_failure_is_inferred_for_other_languages_and_custom_transports(outcome, meaning):
    """A failure that is set wins over any mark."""
    assert str(outcome.failure) == meaning
    assert str(replace(outcome, failure=Failure(Blame.ENDPOINT)).failure) == "endpoint"


def test_the_wire_always_has_the_failure():
    """It needs no reference to say that an event was not started."""
    request, outcomes = request_of([claim(), claim()]), [RUNNING, BUSY]
    body = encode_response(request, outcomes)
    assert json.loads(body)["results"][1].keys() == {"eventId", "outcome", "code", "failure"}
    new = decode_response(body, request, body_bytes_max=1_000)
    assert [(one, one.failure) for one in new] == [(one, one.failure) for one in outcomes]


@pytest.mark.parametrize("failure", [Failure(Blame.DISPATCHER), SKIPPED.failure])
def test_a_peer_cannot_speak_for_the_dispatcher(failure):
    """That would fail `/livez`, or hide attempts."""
    request = request_of([claim()])
    body = encode_response(request, [Retryable(ErrorCode.DEFERRED, failure=failure)])
    assert decode_response(body, request, body_bytes_max=1_000)[0].failure.blame is Blame.CONSUMER


def test_the_last_attempts_travel_as_a_mask():
    """An invalid one marks nothing."""
    request = request_of([replace(claim(), is_last_attempt=position in {0, 5}) for position in range(7)])
    plain = with_last_attempts(request, "0")
    assert (last_attempts(request), last_attempts(plain), with_last_attempts(plain, "21")) == ("21", "", request)
    assert [with_last_attempts(plain, text) for text in ("", "-1", "0x1", "g", "f" * 2_501)] == [plain] * 5


@pytest.mark.req("F29", "F20")
@pytest.mark.parametrize("code", sorted(RETRYABLE_CODES))
def test_a_handler_s_own_answer_concerns_its_event_alone_and_backs_off(code):
    """Whatever its code, it is no failure of the consumer, and it clears a suspect."""
    assert not policy.is_consumer_failure(own(code=code))
    found = decisions(own(code=code), attempt_number=9, failure_count=8, lost_count=1)
    assert not any(one.lost for one in found)
    assert min(one.delay_seconds for one in found) >= SHIPPED.backoff_min_seconds
    assert max(one.delay_seconds for one in found) > 128


@pytest.mark.parametrize(("outcome", "least", "most"), [(RUNNING, 1, 1.1), (BUSY, 0, 0)])
def test_work_that_runs_or_waits_for_capacity_costs_nothing(outcome, least, most):
    """No attempt, suspect, backoff or failed call, however often it happens."""
    assert not policy.is_consumer_failure(outcome)
    found = decisions(outcome, replace(SHIPPED, max_attempts=1), attempt_number=50)
    assert all(least <= one.delay_seconds <= most and not one.counted and not one.lost for one in found)


@pytest.mark.req("F26")
@pytest.mark.parametrize("seconds", [3_590, DAY, 400 * DAY])
def test_only_a_limit_that_was_set_shortens_a_handler_s_delay(seconds):
    """Setting it to its default counts. A third party's `Retry-After` is always limited."""
    loaded = [
        load_settings({"destinations": {"billing": given}}, environment={}).destinations["billing"].worker.resolved()
        for given in ({"max_attempts": 5}, {"retry_after_max_seconds": 3_600})
    ]
    outcome, hook = own(after_seconds=seconds), replace(claim().member, receipt_type="WebhookReceipt")
    assert all(seconds <= one.delay_seconds <= seconds + 60 for one in decisions(outcome, loaded[0]))
    endpoint = replace(outcome, failure=Failure(Blame.ENDPOINT))
    limited = [*decisions(outcome, loaded[1]), *decisions(outcome, member=hook), *decisions(endpoint)]
    assert max(one.delay_seconds for one in limited) <= 3_600
