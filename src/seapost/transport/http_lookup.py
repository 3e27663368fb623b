"""Reads a receipt over HTTP, on the route that the receivers of all releases have."""

import asyncio
from dataclasses import replace
from http import HTTPStatus
from typing import Final
from urllib.parse import urlsplit

import orjson

from seapost.model.latest_receipt import LatestReceipt
from seapost.transport import token
from seapost.transport.exchange import Client, Post
from seapost.transport.lookup import UNANSWERED, Presence, presence_in, read_request
from seapost.transport.token import TokenSigner
from seapost.transport.wire import MEDIA_TYPE, PATH, RECEIPT_CHARACTERS_MAX, RECEIPT_PATH

RESPONSE_BYTES_MAX: Final = 16 * RECEIPT_CHARACTERS_MAX
_TEMPORARY: Final = frozenset({408, 429, 500, *range(502, 600)})


class HttpLookup:
    """The `ReceiptLookup` of the receiver that takes deliveries at `url`."""

    def __init__(self, url: str, signer: TokenSigner | None, client: Client) -> None:
        parts = urlsplit(url)
        path = parts.path.removesuffix(PATH) + RECEIPT_PATH
        self._url = parts._replace(path=path).geturl() if parts.path.endswith(PATH) else None
        self._signer = signer
        self._client = client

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
        post = Post(self._url, headers, orjson.dumps(request), timeout_seconds)
        async with asyncio.timeout(timeout_seconds), self._client.send(post) as response:
            if response.status in _TEMPORARY:
                return replace(UNANSWERED, reference=f"{UNANSWERED.reference}-http-{response.status}")
            body = await response.read(RESPONSE_BYTES_MAX)
        return presence_in(body) if body is not None and response.status == HTTPStatus.OK else None
