"""TLS is checked against the name in the URL, whatever address the connection goes to."""

import asyncio
import socket
import ssl
from collections.abc import Callable
from datetime import timedelta
from functools import partial
from pathlib import Path

import pytest

from seapost.model.causes import advice_for, cause_of
from seapost.model.outcome import ErrorCode, Outcome, Retryable
from seapost.transport.address import AddressPolicy
from seapost.transport.http import HttpTransport
from tests.kit.consumer import claim
from tests.kit.serving import always, response
from tests.kit.tls import self_signed

NAME = "receiver.example"

Certify = Callable[[str, timedelta], Path]


@pytest.fixture
def certify(tmp_path: Path) -> Certify:
    """Make a self-signed certificate with its key, valid for a name from yesterday until some time from now."""
    return partial(self_signed, tmp_path)


async def deliver(monkeypatch: pytest.MonkeyPatch, certificate: Path, *, trusted: bool) -> Outcome:
    """Deliver one claim to a TLS peer on loopback that the URL calls by its name."""
    server_context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server_context.load_cert_chain(certificate)
    server = await asyncio.start_server(_answer, "127.0.0.1", 0, ssl=server_context)
    port = server.sockets[0].getsockname()[1]
    resolve = socket.getaddrinfo

    def getaddrinfo(host: str, port: int, *arguments: int, **options: int) -> object:
        return resolve("127.0.0.1" if host == NAME else host, port, *arguments, **options)

    monkeypatch.setattr(socket, "getaddrinfo", getaddrinfo)
    context = ssl.create_default_context(cafile=str(certificate) if trusted else None)
    policy = AddressPolicy.allowing("127.0.0.1")
    try:
        async with HttpTransport(f"https://{NAME}:{port}/", policy=policy, ssl_context=context) as transport:
            (outcome,) = await transport.deliver([claim()], timeout_seconds=10)
    finally:
        server.close()
    return outcome


async def _answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    try:
        await always(response(b"{}"))(reader, writer)
    finally:
        writer.close()


@pytest.mark.req("F86")
async def test_certificate_of_the_name_is_accepted(monkeypatch: pytest.MonkeyPatch, certify: Certify) -> None:
    """A trusted certificate of the URL's name lets the call through: its garbage answer is read and refused."""
    outcome = await deliver(monkeypatch, certify(NAME, timedelta(days=1)), trusted=True)
    assert isinstance(outcome, Retryable)
    assert outcome.code is ErrorCode.ACK_INVALID


@pytest.mark.req("F28")
@pytest.mark.parametrize(
    ("name", "validity", "trusted", "cause"),
    [
        pytest.param(NAME, timedelta(hours=-1), True, "expired", id="expired"),
        pytest.param("other.example", timedelta(days=1), True, "mismatch", id="another name"),
        pytest.param(NAME, timedelta(days=1), False, "signed", id="an unknown issuer"),
    ],
)
async def test_wrong_certificate_ends_the_call_before_it_is_sent(
    monkeypatch: pytest.MonkeyPatch,
    certify: Certify,
    name: str,
    validity: timedelta,
    *,
    trusted: bool,
    cause: str,
    capsys,
) -> None:
    """An expired, foreign or untrusted certificate is retryable and makes no suspects: nothing was sent."""
    outcome = await deliver(monkeypatch, certify(name, validity), trusted=trusted)
    assert isinstance(outcome, Retryable)
    assert (outcome.code, outcome.answered) == (ErrorCode.DEPENDENCY_UNAVAILABLE, True)
    assert "TLS certificate" in advice_for(outcome.code, cause_of(outcome.code, outcome.reference))
    log = capsys.readouterr().err
    assert cause in log.partition("certificate verification failed: ")[2].partition('"')[0]
