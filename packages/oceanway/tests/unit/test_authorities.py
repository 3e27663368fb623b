"""OceanWay's clients trust the certificate authorities of the system, or those that the environment names."""

import asyncio
import ssl
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Thread

import pytest

from oceanway.client import AsyncClient, Client, NotFound, Unavailable
from oceanway.pipeline.reads.errors import OwnerUnreadable, ReadRefused
from oceanway.pipeline.reads.http import HttpReader
from packages.oceanway.tests.kit.questions import CALLER, OWNER, READ_SHIP, question
from packages.oceanway.tests.kit.reading import new_signer
from tests.kit.tls import self_signed

pytestmark = pytest.mark.req("REF-11")


class Missing(BaseHTTPRequestHandler):
    """Answers 404, which shows that the handshake has succeeded."""

    def do_GET(self):
        """Read the request first, so that the connection is not reset."""
        self.rfile.read(int(self.headers.get("content-length", 0)))
        self.send_error(404)

    do_POST = do_GET  # noqa: N815 - the standard library's name


def ask(url):
    """The kind of error that each client gets."""

    def client():
        with Client(url, "key", retry_seconds=0) as one:
            one.account("acme")

    async def async_client():
        async with AsyncClient(url, "key", retry_seconds=0) as one:
            await one.account("acme")

    def reader():
        with HttpReader({OWNER: url}, signer=new_signer(CALLER)) as one:
            one.call(READ_SHIP, [question()])

    for call in (client, lambda: asyncio.run(async_client()), reader):
        with pytest.raises((NotFound, Unavailable, ReadRefused, OwnerUnreadable)) as error:
            call()
        yield error.type


@pytest.mark.skipif(sys.platform != "linux", reason="other systems keep their authorities in no file")
@pytest.mark.parametrize("source", ["system", "environment", None])
def test_a_private_authority_counts_once_it_is_installed_or_named(source, tmp_path, monkeypatch):
    """Otherwise the server is not trusted."""
    certificate = str(self_signed(tmp_path, "127.0.0.1"))
    for name in ("SSL_CERT_FILE", "SSL_CERT_DIR"):
        monkeypatch.delenv(name, raising=False)
    if source == "system":
        paths = ssl.get_default_verify_paths()._replace(cafile=certificate, openssl_cafile=certificate)
        monkeypatch.setattr(ssl, "get_default_verify_paths", lambda: paths)
    elif source == "environment":
        monkeypatch.setenv("SSL_CERT_FILE", certificate)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate)
    with HTTPServer(("127.0.0.1", 0), Missing) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        Thread(target=server.serve_forever, args=[0.01]).start()
        try:
            errors = list(ask(f"https://127.0.0.1:{server.server_port}"))
        finally:
            server.shutdown()
    assert errors == ([NotFound, NotFound, ReadRefused] if source else [Unavailable, Unavailable, OwnerUnreadable])
