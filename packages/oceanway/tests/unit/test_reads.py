"""Owner reads: what a token must bind, who may ask what for, and what there is not."""

import json
from collections.abc import Callable
from dataclasses import replace
from hashlib import sha256
from typing import Any

import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from oceanway.pipeline.reads.call import SCOPE, call_bindings, encode_request
from oceanway.pipeline.reads.errors import CallRefused, OwnerUnreadable, ReadRefused
from packages.oceanway.tests.kit.questions import (
    CALLER,
    INSPECT_SHIP,
    OWNER,
    PURPOSE,
    READ_SHIP,
    Draught,
    Harbour,
    ShipQuestion,
    answer_of,
    question,
)
from packages.oceanway.tests.kit.reading import ISSUER, local_reader, new_serving, new_signer, signing_key
from seapost.model.errors import InvalidSetting, Retry
from seapost.model.outcome import UNCOUNTED_CODES
from seapost.transport.token import TokenSigner

CHANGES: dict[str, Callable[[ShipQuestion], ShipQuestion]] = {
    "ship_ref": lambda one: one.model_copy(update={"ship_ref": "Ghost"}),
    "ship_digest": lambda one: one.model_copy(update={"ship_digest": "e" * 64}),
    "state_version": lambda one: one.model_copy(update={"state_version": 8}),
    "draught.metres": lambda one: one.model_copy(update={"draught": Draught(metres=10, mark="summer")}),
    "draught.mark": lambda one: one.model_copy(update={"draught": Draught(metres=9, mark="winter")}),
    "a flag": lambda one: one.model_copy(update={"flags": ("EE", "SE")}),
    "a flag less": lambda one: one.model_copy(update={"flags": ("EE",)}),
    "a flag more": lambda one: one.model_copy(update={"flags": ("EE", "FI", "SE")}),
    "no flag": lambda one: one.model_copy(update={"flags": ()}),
}


def body_of(*asked: ShipQuestion, token: str, purpose: str = PURPOSE) -> bytes:
    """The body of a call about `asked` with a token of one's choice."""
    return body_of_texts([one.canonical().decode() for one in asked], token, purpose=purpose)


def body_of_texts(items: list[str], token: str, *, purpose: str = PURPOSE) -> bytes:
    """The same with arguments in any spelling."""
    return json.dumps({"protocol": "oceanway.read.v1", "purpose": purpose, "token": token, "items": items}).encode()


def bindings_of(*asked: ShipQuestion) -> dict[str, str | int]:
    """What the token of a call about `asked` is bound to."""
    return dict(call_bindings("readShip", [one.canonical().decode() for one in asked]))


def minted(*asked: ShipQuestion, signer: TokenSigner | None = None, **changes: Any) -> str:
    """A token for exactly these questions, but for the changes."""
    claims: dict[str, Any] = {
        "audience": OWNER,
        "scope": SCOPE,
        "purpose": PURPOSE,
        "bindings": bindings_of(*asked),
    }
    return (signer or new_signer(CALLER)).mint(**{**claims, **changes})


def refusal_of(body: bytes, name: str = "readShip") -> CallRefused:
    """How the harbour refuses a call; its function must not have been asked."""
    harbour = Harbour()
    with pytest.raises(CallRefused) as refused:
        harbour.serving.answer(name, body)
    assert harbour.asked == []
    return refused.value


@pytest.mark.req("REF-11")
def test_a_batch_is_answered_in_its_order_and_the_owner_learns_who_asks() -> None:
    """Three questions in one call: three answers in order, with the caller's workload."""
    harbour = Harbour()
    asked = [question(), question(ship_ref="Ghost"), question(ship_ref="Linda")]
    answers = local_reader(harbour.serving, workload=CALLER).call(READ_SHIP, asked)
    assert answers == [answer_of(one) for one in asked]
    [(caller, seen)] = harbour.asked
    assert seen == asked
    assert caller.workload == CALLER


def test_nothing_is_asked_for_no_arguments() -> None:
    """A batch of nothing makes no call."""
    harbour = Harbour()
    assert local_reader(harbour.serving, workload=CALLER).call(READ_SHIP, []) == []
    assert harbour.asked == []


@pytest.mark.req("REF-11")
def test_a_call_is_bound_to_its_operation_and_the_text_of_its_items() -> None:
    """The digest is that of the canonical texts with a line break between them."""
    asked = [question(), question(ship_ref="Linda")]
    text = b"\n".join(one.canonical() for one in asked)
    assert bindings_of(*asked) == {
        "operation": "readShip",
        "itemCount": 2,
        "itemsSha256": sha256(text).hexdigest(),
    }


@pytest.mark.req("REF-11", "SEC-08", "NEG-11")
@pytest.mark.parametrize("change", CHANGES)
def test_a_token_for_other_arguments_is_refused_whichever_leaf_differs(change: str) -> None:
    """A call whose arguments differ from the token's bindings in any one leaf is forbidden."""
    others = [CHANGES[change](question()), question(ship_ref="Linda")]
    refused = refusal_of(body_of(*others, token=minted(question(), question(ship_ref="Linda"))))
    assert (refused.status, refused.problem) == (403, "forbidden")


@pytest.mark.req("REF-11", "NEG-11")
@pytest.mark.parametrize("ships", [["Ahto"], ["Linda", "Ahto"], ["Ahto", "Linda", "Linda"], ["Ahto", "Ahto"]])
def test_a_token_for_other_items_is_refused(ships: list[str]) -> None:
    """Fewer questions than the token is for, more of them, or the same ones in another order."""
    token = minted(question(ship_ref="Ahto"), question(ship_ref="Linda"))
    refused = refusal_of(body_of(*(question(ship_ref=one) for one in ships), token=token))
    assert refused.status == 403


@pytest.mark.req("REF-11", "SEC-09")
def test_a_token_for_another_operation_is_refused() -> None:
    """The same arguments, audience and purpose, but of another read."""
    bindings = {**bindings_of(question()), "operation": "sinkShip"}
    refused = refusal_of(body_of(question(), token=minted(question(), bindings=bindings)))
    assert refused.reason == "The workload token is bound to another operation"


@pytest.mark.req("REF-11", "NEG-11")
@pytest.mark.parametrize("name", sorted(bindings_of(question())))
def test_a_token_that_leaves_one_argument_unbound_is_refused(name: str) -> None:
    """A missing binding is no wildcard."""
    bindings = {key: value for key, value in bindings_of(question()).items() if key != name}
    refused = refusal_of(body_of(question(), token=minted(question(), bindings=bindings)))
    assert refused.status == 403
    assert refused.reason == "The workload token's bindings do not match this request"


@pytest.mark.req("NEG-18", "SEC-10")
@pytest.mark.parametrize("name", ["/basis", "/candidate", "/validationOperationId"])
def test_a_token_that_binds_more_than_the_arguments_is_refused(name: str) -> None:
    """A basis, a candidate or a validation operation in the token makes it a token of another call."""
    refused = refusal_of(body_of(question(), token=minted(question(), bindings={**bindings_of(question()), name: "x"})))
    assert refused.status == 403


@pytest.mark.req("SEC-08", "SEC-09", "NEG-11", "REF-11")
@pytest.mark.parametrize(
    ("changed", "value", "rule"),
    [
        ("audience", "gateway", "The workload token has the wrong audience"),
        ("audience", "*", "The workload token has the wrong audience"),
        ("scope", "oceanway", "The workload token has the wrong scope"),
        ("scope", "seapost.receipt.read", "The workload token has the wrong scope"),
        ("purpose", "inspection", "The workload token has the wrong purpose"),
        ("purpose", "pilot", "The workload token has the wrong purpose"),
    ],
)
def test_a_token_with_another_audience_scope_or_purpose_is_refused(changed: str, value: str, rule: str) -> None:
    """Audience, scope and purpose are exact; the refusal names the rule."""
    change: dict[str, Any] = {changed: value}
    refused = refusal_of(body_of(question(), token=minted(question(), **change)))
    assert (refused.status, refused.reason) == (403, rule)


@pytest.mark.req("SEC-09", "SEC-11", "NEG-18")
@pytest.mark.parametrize("purpose", ["metering_fact_construction", "inspection", ""])
def test_a_purpose_that_the_owner_does_not_serve_does_not_exist(purpose: str) -> None:
    """A call that states an unknown purpose is refused, even with a token that states it as well."""
    token = minted(question(), purpose=purpose or PURPOSE)
    refused = refusal_of(body_of(question(), token=token, purpose=purpose))
    assert refused.status == (403 if purpose else 400)


@pytest.mark.req("SEC-09")
def test_one_operation_for_two_purposes_lets_each_caller_ask_for_its_own_only() -> None:
    """The same read, declared for two purposes: the callers of one are not the callers of the other."""
    harbour = Harbour()
    harbour.serving.register(INSPECT_SHIP, harbour.read)
    inspector = local_reader(harbour.serving, workload="work.inspector")
    assert inspector.call(INSPECT_SHIP, [question()]) == [answer_of(question())]
    with pytest.raises(ReadRefused, match="not allowed to call this read operation"):
        inspector.call(READ_SHIP, [question()])


@pytest.mark.req("SEC-08", "NEG-11")
def test_a_workload_that_is_no_caller_of_the_read_is_refused() -> None:
    """An authentic token of another process of the installation is not enough."""
    refused = refusal_of(body_of(question(), token=minted(question(), signer=new_signer("serve.billing"))))
    assert (refused.status, refused.reason) == (403, "The workload is not allowed to call this read operation")


@pytest.mark.req("REF-11", "NEG-11")
def test_an_expired_or_foreign_or_damaged_token_is_no_token() -> None:
    """Expired, signed with a key unknown here, of another issuer, or cut: 401, and never quoted."""
    foreign = TokenSigner(Ed25519PrivateKey.generate(), issuer=ISSUER, workload=CALLER)
    other_issuer = TokenSigner(signing_key(), issuer="elsewhere", workload=CALLER)
    whole = minted(question())
    for token, rule in (
        (minted(question(), now=1_000_000.0), "expired"),
        (minted(question(), signer=foreign), "unknown key"),
        (minted(question(), signer=other_issuer), "wrong issuer"),
        (whole[:-6], "signature"),
        ("nonsense", "malformed"),
    ):
        refused = refusal_of(body_of(question(), token=token))
        assert (refused.status, refused.problem) == (401, "unauthenticated")
        assert rule in refused.reason
        assert token not in refused.reason


@pytest.mark.req("SEC-08", "NEG-11")
@pytest.mark.parametrize("name", ["readShips", "listShips", "readLatestShip", "admin", "", "readShip/list"])
def test_there_is_no_list_no_latest_and_no_administrative_read(name: str) -> None:
    """Only registered operations exist; everything else is not found before anything of the call is read."""
    assert refusal_of(b"not even JSON", name).status == 404


@pytest.mark.parametrize(
    "body",
    [b"", b"[]", b"{}", b'{"protocol":"oceanway.read.v1","purpose":"pilotage","items":[]}', b'{"a":1,"a":2}'],
)
def test_a_body_that_is_no_call_is_refused(body: bytes) -> None:
    """The form is checked first: an empty batch, a missing field and a doubled name are no calls."""
    assert refusal_of(body).status == 400


def test_arguments_that_break_their_contract_are_refused() -> None:
    """An argument more than the operation has."""
    asked = json.dumps({**question().to_json(), "latest": True})
    token = minted(question(), bindings=call_bindings("readShip", [asked]))
    assert refusal_of(body_of_texts([asked], token)).status == 400


def test_an_owner_registers_its_own_operations_only_and_each_once() -> None:
    """Another owner's read, a read that nobody may ask, and the same read twice are mistakes of the program."""
    harbour = Harbour()
    for operation in (replace(READ_SHIP, audience="gateway"), replace(READ_SHIP, callers=frozenset[str]()), READ_SHIP):
        with pytest.raises(InvalidSetting):
            harbour.serving.register(operation, harbour.read)
    assert harbour.serving.operations == (READ_SHIP,)


@pytest.mark.req("AMB-35")
def test_a_failing_owner_is_unreadable_which_a_delivery_retries_without_counting() -> None:
    """What the owner's function raises never reaches the caller; its error ends a delivery as `owner_unreadable`."""
    harbour = Harbour()
    harbour.failure = RuntimeError("password=hunter2")
    with pytest.raises(OwnerUnreadable) as unreadable:
        local_reader(harbour.serving, workload=CALLER).call(READ_SHIP, [question()])
    assert isinstance(unreadable.value, Retry)
    assert unreadable.value.code == "owner_unreadable"
    assert unreadable.value.code in UNCOUNTED_CODES
    assert "hunter2" not in str(unreadable.value)


def test_an_owner_that_answers_too_few_questions_is_unreadable() -> None:
    """Answers are matched by place, so a missing one makes all of them worthless."""
    serving = new_serving(OWNER)
    serving.register(READ_SHIP, lambda _caller, arguments: [answer_of(one) for one in arguments[1:]])
    with pytest.raises(OwnerUnreadable):
        local_reader(serving, workload=CALLER).call(READ_SHIP, [question(), question()])


def test_an_answer_that_breaks_its_contract_is_unreadable() -> None:
    """Bytes of an owner are believed only in the form of the contract."""
    serving = new_serving(OWNER)
    serving.register(READ_SHIP, lambda _caller, arguments: [b'{"answer":{"result":"maybe"}}' for _ in arguments])
    with pytest.raises(OwnerUnreadable, match="violates the contract"):
        local_reader(serving, workload=CALLER).call(READ_SHIP, [question()])


def test_a_token_of_a_whole_call_stands_in_no_representation() -> None:
    """Neither the signer nor the caller's error shows a token or a key."""
    body = encode_request(READ_SHIP, [question()], new_signer(CALLER))
    token = json.loads(body)["token"]
    refused = refusal_of(body_of(question(ship_ref="Ghost"), token=token))
    assert token not in repr(refused)
    assert token not in str(refused)
