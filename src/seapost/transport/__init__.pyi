from .address import AddressPolicy
from .causes import network_cause
from .http import HttpLimits, HttpTransport
from .token import (
    ALGORITHM,
    LEEWAY_SECONDS,
    TOKEN_LENGTH_MAX,
    Bindings,
    TokenClaims,
    TokenSigner,
    TokenVerifier,
    key_id,
    load_private_key,
    load_public_key,
)

__all__ = [
    "ALGORITHM",
    "LEEWAY_SECONDS",
    "TOKEN_LENGTH_MAX",
    "AddressPolicy",
    "Bindings",
    "HttpLimits",
    "HttpTransport",
    "TokenClaims",
    "TokenSigner",
    "TokenVerifier",
    "key_id",
    "load_private_key",
    "load_public_key",
    "network_cause",
]
