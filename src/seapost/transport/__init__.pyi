from .deadline import Deadline
from .http import HttpTransport
from .protocol import DeliveryRequest, IncomingDelivery, Listener, Transport, pack
from .publish_receipt import published
from .token import TokenSigner, TokenVerifier
from .wire import decode_request, encode_request
from .wire_responses import decode_response, encode_response

__all__ = [
    "Deadline",
    "DeliveryRequest",
    "HttpTransport",
    "IncomingDelivery",
    "Listener",
    "TokenSigner",
    "TokenVerifier",
    "Transport",
    "decode_request",
    "decode_response",
    "encode_request",
    "encode_response",
    "pack",
    "published",
]
