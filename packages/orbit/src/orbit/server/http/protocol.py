"""uvicorn's HTTP protocol, changed to answer invalid HTTP with problem details (API-12).

Such a request never reaches the application. It has no path to name, so `instance` is `/`.
"""

import asyncio
import json
from typing import override

from uvicorn.protocols.http.h11_impl import H11Protocol

from orbit.model.codes import ErrorCode
from orbit.model.errors import OrbitError
from orbit.server.http.answering import REQUEST_ID, name_request
from orbit.wire.problems import MEDIA_TYPE, problem_of


class ProblemProtocol(H11Protocol):
    """One HTTP connection. It reads none of uvicorn's state; a uvicorn without the hook answers 400 in plain text."""

    _client_transport: asyncio.Transport

    @override
    def connection_made(self, transport: asyncio.Transport) -> None:
        self._client_transport = transport
        super().connection_made(transport)

    @override
    def send_400_response(self, msg: str) -> None:
        """Send a 400 problem response and close the connection."""
        request_id = name_request({})
        error = OrbitError(ErrorCode.MALFORMED_REQUEST, "The request is not valid HTTP.")
        body = json.dumps(problem_of(error, instance="/", request_id=request_id)).encode()
        head = (
            "HTTP/1.1 400 Bad Request\r\n"
            f"content-type: {MEDIA_TYPE}\r\n"
            f"content-length: {len(body)}\r\n"
            "connection: close\r\n"
            f"{REQUEST_ID.lower()}: {request_id}\r\n\r\n"
        )
        self._client_transport.write(head.encode() + body)
        self._client_transport.close()
