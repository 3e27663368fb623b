"""Signed, single-use grants, which authorize billing to carry out a decision of operations (REF-42, SEC-14).

A grant is a JWT signed with Ed25519, whose claims are exactly the fields of its contract. It is bound to one calling
workload. The command's transaction checks that it has not been used before.
"""

from __future__ import annotations

import hmac
import time
from collections.abc import Iterable, Mapping
from hashlib import sha256
from typing import TYPE_CHECKING, Any, Final

import jwt

from seapost.errors import ContractError, InvalidToken
from seapost.internal import LEEWAY_SECONDS, SIGNATURE_ALGORITHM, key_id

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey

    from seapost.contracts import ContentAddressed
    from seapost.transport import TokenSigner, TokenVerifier


GRANT_LENGTH_MAX: Final = 8_192

_SIGNATURE_ONLY: Final[Any] = {
    "verify_aud": False,
    "verify_iss": False,
    "verify_exp": False,
    "verify_nbf": False,
    "verify_iat": False,
    "verify_sub": False,
    "verify_jti": False,
}
"""Time, issuer and audience are claims of the contract, and are compared below."""


def sign_grant(claims: ContentAddressed, key: Ed25519PrivateKey) -> str:
    """Sign a grant. Its claims are the contract's complete document."""
    headers = {"kid": key_id(key.public_key())}
    return jwt.encode(claims.to_json(), jwt.Key.load(key, SIGNATURE_ALGORITHM), headers=headers)


def caller_token(signer: TokenSigner, grant: str) -> str:
    """Sign a workload token that is valid only for presenting this grant."""
    return signer.mint(**_presenting(grant))


def authenticate(verifier: TokenVerifier, token: str, grant: str) -> str:
    """Verify the caller's token and return its subject, which the grant must name (SEC-14). Raises `InvalidToken`."""
    claims = verifier.verify(token)
    claims.require(**_presenting(grant))
    return claims.workload


def _presenting(grant: str) -> dict[str, Any]:
    bindings = {"grantSha256": sha256(grant.encode(errors="replace")).hexdigest()}
    return {"audience": "billing", "scope": "oceanway.command", "purpose": "apply_grant", "bindings": bindings}


def verify_grant[G: ContentAddressed](
    token: str,
    keys: Iterable[Ed25519PublicKey],
    *,
    contract: type[G],
    caller: str,
    expected: Mapping[str, object],
    now: float | None = None,
) -> G:
    """Verify that a grant is authentic, unexpired and issued for this command and caller, and return its claims.

    Args:
        token: the signed grant.
        keys: the public keys of operations; two during a rotation.
        contract: the grant's class.
        caller: the workload that presents the command: `sub` of its own token (SEC-14).
        expected: values that the grant must contain, by Python name.
        now: seconds since 1970; the current time by default.

    Raises:
        InvalidToken: the message gives the reason, and never the grant.
    """
    stated: Any = read_grant(token, keys, contract=contract)
    for name, value in {"sub": caller, **expected}.items():
        if not hmac.compare_digest(str(getattr(stated, name)).encode(), str(value).encode()):
            raise InvalidToken(f"The grant was issued for a different {name}")
    moment = time.time() if now is None else now
    if not stated.iat - LEEWAY_SECONDS <= moment < stated.exp:
        raise InvalidToken("The grant has expired or is not yet valid")
    return stated


def read_grant[G: ContentAddressed](token: str, keys: Iterable[Ed25519PublicKey], *, contract: type[G]) -> G:
    """Return the claims of an authentic grant without checking its expiry. Raises `InvalidToken`."""
    if len(token) > GRANT_LENGTH_MAX:
        raise InvalidToken("The grant is too long")
    known = {key_id(key): key for key in keys}
    try:
        key = known.get(str(jwt.get_unverified_header(token).get("kid")))
        if key is None:
            raise InvalidToken("The grant is signed with an unknown key")
        claims = jwt.decode(token, jwt.Key.load(key, SIGNATURE_ALGORITHM), options=_SIGNATURE_ONLY)
    except jwt.PyJWTError, ValueError, TypeError:
        raise InvalidToken("The grant is malformed or its signature is wrong") from None
    try:
        return contract.decode(claims)
    except ContractError as error:
        raise InvalidToken(f"The grant has an invalid field at {error.pointer}") from None
