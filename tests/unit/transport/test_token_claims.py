"""Well-signed tokens with unusual claims, and altered tokens."""

import time
from typing import Any

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from hypothesis import given
from hypothesis import strategies as st

from seapost.model.errors import InvalidToken
from seapost.transport.token import TokenClaims, TokenSigner, TokenVerifier, key_id

KEY = Ed25519PrivateKey.generate()
SIGNER = TokenSigner(KEY, issuer="house", workload="dispatcher-1")
ALPHABET = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_=.+/ é"


VERIFIER = TokenVerifier([KEY.public_key()], issuer="house")
VALID = [{}, {"iat": 4, "exp": 30}, {"more": "than asked for"}]


def verdict(verifier: TokenVerifier, token: str) -> TokenClaims | str:
    """The claims, or why there are none."""
    try:
        return verifier.verify(token)
    except InvalidToken as error:
        return str(error)


@pytest.mark.req("REF-11", "NEG-11")
@pytest.mark.parametrize(
    "changes",
    [
        *VALID,
        {"iat": -50, "exp": -20},
        {"iat": 100, "exp": 130},
        {"exp": 3_600},
        {"exp": 1.5},
        {"iat": True},
        {"iss": "elsewhere"},
        {"sub": ""},
        {"nbf": 4_000_000_000},
        {"bindings": []},
    ],
)
def test_a_signature_alone_is_not_enough(changes: dict[str, Any]) -> None:
    """Only valid claims are accepted."""
    now = int(time.time())
    times = {name: now + value for name, value in changes.items() if name in {"iat", "exp"} and value is not True}
    claims = {"iss": "house", "sub": "dispatcher-1", "aud": "a", "scope": "b", "purpose": "c", "jti": "one"}
    claims |= {"iat": now, "exp": now + 30, "bindings": {}, **changes, **times}
    token = jwt.encode(claims, jwt.Key.load(KEY, "EdDSA"), headers={"kid": key_id(KEY.public_key())})
    assert isinstance(verdict(VERIFIER, token), TokenClaims) == (changes in VALID)


@pytest.mark.req("REF-11", "NEG-11")
@given(place=st.integers(0, 10_000), text=st.text(ALPHABET, max_size=2), cut=st.integers(0, 2))
def test_a_token_spelled_otherwise_is_refused(place: int, text: str, cut: int) -> None:
    """A token that differs in any character is refused."""
    token = SIGNER.mint(audience="a", scope="b", purpose="c", bindings={"eventId": "1"})
    at = place % (len(token) + 1)
    other = token[:at] + text + token[at + cut :]
    found = verdict(VERIFIER, other)
    assert other == token or isinstance(found, str)


@pytest.mark.req("REF-11", "NEG-11")
def test_another_key_is_not_believed_under_a_known_header() -> None:
    """The header of one key with the signature of another one is refused, also when both are trusted."""
    other = Ed25519PrivateKey.generate()
    both = TokenVerifier([KEY.public_key(), other.public_key()], issuer="house")
    second = TokenSigner(other, issuer="house", workload="dispatcher-1")
    tokens = [one.mint(audience="a", scope="b", purpose="c", bindings={}) for one in (SIGNER, second)]
    assert [both.verify(token).issuer for token in tokens] == ["house", "house"]
    mixed = ".".join([tokens[0].split(".")[0], *tokens[1].split(".")[1:]])
    with pytest.raises(InvalidToken, match="signature"):
        both.verify(mixed)
