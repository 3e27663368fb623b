"""Reads a receipt over HTTP, on the route that the receivers of all releases have."""

from __future__ import annotations

from dataclasses import replace
from typing import Final
from urllib.parse import urlsplit

import httpx
import orjson

from seapost.model.latest_receipt import LatestReceipt
from seapost.transport import token
from seapost.transport.lookup import UNANSWERED, Presence, presence_in, read_request
from seapost.transport.token import TokenSigner
from seapost.transport.wire import MEDIA_TYPE, PATH, RECEIPT_CHARACTERS_MAX, RECEIPT_PATH

RESPONSE_BYTES_MAX: Final = 16 * RECEIPT_CHARACTERS_MAX
_TEMPORARY: Final = frozenset({408, 429, 500, *range(502, 600)})


class HttpLookup:
    """The `ReceiptLookup` of the receiver that takes deliveries at `url`."""

    def __init__(self, url: str, signer: TokenSigner | None, transport: httpx.AsyncBaseTransport) -> None:
        parts = urlsplit(url)
        path = parts.path.removesuffix(PATH) + RECEIPT_PATH
        self._url = parts._replace(path=path).geturl() if parts.path.endswith(PATH) else None
        self._signer = signer
        self._transport = transport

    async def __call__(self, receipt: LatestReceipt, timeout_seconds: float) -> Presence:
        """Ask for one receipt. Network errors are raised."""
        if self._url is None:
            return None
        request = read_request(receipt)
        headers = {"content-type": MEDIA_TYPE, "accept-encoding": "identity", "user-agent": "seapost"}
        if self._signer is not None:
            headers["authorization"] = "Bearer " + self._signer.mint(
                audience=receipt.member.consumer_name,
                scope=token.RECEIPT_SCOPE,
                purpose=token.RECEIPT_PURPOSE,
                bindings=request,
            )
        timeouts = {"timeout": httpx.Timeout(timeout_seconds).as_dict()}
        post = httpx.Request("POST", self._url, content=orjson.dumps(request), headers=headers, extensions=timeouts)
        response = await self._transport.handle_async_request(post)
        try:
            if response.status_code in _TEMPORARY:
                return replace(UNANSWERED, reference=f"{UNANSWERED.reference}-http-{response.status_code}")
            body = bytearray()
            async for part in response.aiter_raw():
                body += part
                if len(body) > RESPONSE_BYTES_MAX:
                    return None
            return presence_in(bytes(body)) if response.status_code == httpx.codes.OK else None
        finally:
            await response.aclose()
