from .address import AddressPolicy
from .causes import network_cause
from .deadline import Deadline
from .http import HttpLimits, HttpTransport
from .protocol import DeliveryRequest, IncomingDelivery, Listener, Receiver, Transport, pack
from .publish_receipt import published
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
from .webhook import WebhookTransport
from .wire import decode_request, decode_response, encode_request, encode_response

__all__ = [
    "ALGORITHM",
    "LEEWAY_SECONDS",
    "TOKEN_LENGTH_MAX",
    "AddressPolicy",
    "Bindings",
    "Deadline",
    "DeliveryRequest",
    "HttpLimits",
    "HttpTransport",
    "IncomingDelivery",
    "Listener",
    "Receiver",
    "TokenClaims",
    "TokenSigner",
    "TokenVerifier",
    "Transport",
    "WebhookTransport",
    "decode_request",
    "decode_response",
    "encode_request",
    "encode_response",
    "key_id",
    "load_private_key",
    "load_public_key",
    "network_cause",
    "pack",
    "published",
]
