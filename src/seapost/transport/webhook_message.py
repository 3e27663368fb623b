"""The body and signature of a webhook request: Standard Webhooks, optionally as a structured CloudEvent (WHK-01)."""

import base64
import hmac
import json
import re
import time
from collections.abc import Iterable, Mapping, Sequence
from typing import Final, Literal

from seapost.model.delivery import Claim
from seapost.model.errors import InvalidSetting
from seapost.transport.exchange import Post

Format = Literal["json", "cloudevents"]

MEDIA_TYPES: Final = {"json": "application/json", "cloudevents": "application/cloudevents+json; charset=utf-8"}
SECRET_PREFIX: Final = "whsec_"  # noqa: S105 - a marker
SECRET_BYTES: Final = range(24, 65)
SECRETS_MAX: Final = 8
HEADERS_MAX: Final = 32

_HEADER_VALUE: Final = re.compile(r"[!-~]([ -~]{0,8000}[!-~])?")
_HEADER_NAME: Final = re.compile(r"[A-Za-z0-9!#$%&'*+.^_`|~-]{1,200}")
_RESERVED: Final = re.compile(
    r"host|connection|expect|keep-alive|te|trailer|transfer-encoding|upgrade|content-(type|length|encoding)|proxy-.*|"
    r"webhook-(id|timestamp|signature)"
)


class WebhookSigner:
    """Signs with every secret, so that a receiver may know either one during a rotation."""

    def __init__(self, secrets: Sequence[str]) -> None:
        if isinstance(secrets, str) or not 1 <= len(secrets) <= SECRETS_MAX:
            raise InvalidSetting(f"webhook_secrets: must be a list of 1 to {SECRETS_MAX} secrets.")
        self._keys = [_key(secret) for secret in secrets]

    def headers(self, message_id: str, timestamp: int, body: bytes) -> dict[str, str]:
        """The three `webhook-*` headers."""
        signed = f"{message_id}.{timestamp}.".encode() + body
        signatures = (base64.b64encode(hmac.digest(key, signed, "sha256")).decode() for key in self._keys)
        return {
            "webhook-id": message_id,
            "webhook-timestamp": str(timestamp),
            "webhook-signature": " ".join(f"v1,{signature}" for signature in signatures),
        }


class Request:
    """Builds the signed requests for one URL.

    Args:
        body: sent instead of the event.
    """

    def __init__(
        self,
        url: str,
        signer: WebhookSigner,
        body_format: Format,
        authorization: str | None,
        body: bytes | None = None,
        *,
        headers: Mapping[str, str] | None = None,
    ) -> None:
        self._url, self._signer, self._body = url, signer, body
        self._format: Format = body_format
        self._headers = {"content-type": MEDIA_TYPES["json" if body else body_format], "user-agent": "seapost"}
        self._headers |= {} if headers is None else _own_headers(headers)
        if authorization is not None:
            if not _HEADER_VALUE.fullmatch(authorization):
                raise InvalidSetting("webhook_authorization: must be one line of printable ASCII.")
            if "authorization" in self._headers:
                raise InvalidSetting("webhook_headers: must not have `Authorization` if that is set separately.")
            self._headers["authorization"] = authorization

    def post(self, claim: Claim, timeout_seconds: float) -> Post:
        """The request of an attempt that starts now."""
        body = self._body or body_of(claim.envelope, self._format)
        headers = self._headers | self._signer.headers(str(claim.fence.event_id), int(time.time()), body)
        return Post(self._url, headers, body, timeout_seconds)


def parse_headers(lines: Iterable[str]) -> dict[str, str]:
    """The headers of the setting `webhook_headers`."""
    fields = [line.partition(":") for line in lines]
    headers = {name.strip(): value.strip() for name, colon, value in fields if colon}
    if len(headers) < len(fields):
        raise InvalidSetting("webhook_headers: must be a list of `Name: value`, with distinct names.")
    return headers


def _own_headers(headers: Mapping[str, str]) -> dict[str, str]:
    """The headers by their names in lower case. An error quotes only a reserved name, because others may be secrets."""
    if not isinstance(headers, Mapping) or len(headers) > HEADERS_MAX:
        raise InvalidSetting(f"webhook_headers: must be a mapping of at most {HEADERS_MAX} names to values.")
    checked: dict[str, str] = {}
    for name, value in headers.items():
        if not (isinstance(name, str) and _HEADER_NAME.fullmatch(name)) or name.lower() in checked:
            raise InvalidSetting("webhook_headers: must have distinct names, each an HTTP token such as X-Api-Key.")
        if _RESERVED.fullmatch(name.lower()):
            raise InvalidSetting(f"webhook_headers: must not have `{name}`, which the dispatcher controls.")
        if not (isinstance(value, str) and _HEADER_VALUE.fullmatch(value)):
            raise InvalidSetting("webhook_headers: must have values that are each one line of printable ASCII.")
        checked[name.lower()] = value
    return checked


def _key(secret: str) -> bytes:
    text = secret.strip().removeprefix(SECRET_PREFIX)
    try:
        key = base64.b64decode(text + "=" * (-len(text) % 4), validate=True)
    except ValueError:
        key = b""
    if len(key) not in SECRET_BYTES:
        raise InvalidSetting("webhook_secrets: each secret must be `whsec_` followed by 24 to 64 bytes in base64.")
    return key


def body_of(envelope: bytes, body_format: Format) -> bytes:
    """The UTF-8 request body for a stored envelope; the same in every attempt."""
    event = json.loads(envelope)
    aggregate = event["aggregate"]
    document = {"id": event["eventId"], "type": event["eventType"], "data": event["payload"]}
    if body_format == "json":
        document |= {
            "timestamp": event["occurredAt"],
            "schemaVersion": event["eventSchemaVersion"],
            "producer": event["producer"],
            "aggregate": aggregate,
            "tenant": event["tenant"],
        }
    else:
        document |= {
            "specversion": "1.0",
            "source": f"/{event['producer']}",
            "subject": f"{aggregate['kind']}/{aggregate['id']}",
            "time": event["occurredAt"],
            "datacontenttype": MEDIA_TYPES["json"],
            "schemaversion": event["eventSchemaVersion"],
            "revision": str(aggregate["revision"]),  # a CloudEvents integer has only 32 bits
            "tenantid": event["tenant"]["tenantId"],
        }
        if traceparent := event["correlation"].get("traceparent"):
            document["traceparent"] = traceparent
    return json.dumps(document, ensure_ascii=False, separators=(",", ":")).encode()
