"""Which certificate authorities the SDK trusts, for requests and for the event connection."""

import ssl
import sys
from http import HTTPStatus

import pytest
from websockets.asyncio.server import serve

from orbit.sdk import Unauthenticated, Unreachable
from tests.kit.tls import self_signed

pytestmark = [
    pytest.mark.req("orbit:API-12"),
    pytest.mark.skipif(sys.platform != "linux", reason="other systems keep their authorities outside OpenSSL's files"),
]


@pytest.mark.parametrize("source", ["the system", "SSL_CERT_FILE", "nowhere"])
async def test_a_client_without_ca_trusts_the_systems_authorities(flavour, tmp_path, monkeypatch, source):
    """The server answers everything with 401, which a client sees only after it has accepted the certificate."""
    certificate = str(self_signed(tmp_path, "127.0.0.1"))
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate)
    for name in ("SSL_CERT_FILE", "SSL_CERT_DIR"):
        monkeypatch.delenv(name, raising=False)
    if source == "the system":
        installed = ssl.get_default_verify_paths()._replace(cafile=certificate, openssl_cafile=certificate)
        monkeypatch.setattr(ssl, "get_default_verify_paths", lambda: installed)
    elif source == "SSL_CERT_FILE":
        monkeypatch.setenv(source, certificate)
    expected, words = (Unreachable, "pass ca=") if source == "nowhere" else (Unauthenticated, None)

    def refuse(connection, _request):
        return connection.respond(HTTPStatus.UNAUTHORIZED, "")

    async with serve(None, "127.0.0.1", 0, ssl=tls, process_request=refuse) as server:
        url = f"https://127.0.0.1:{server.sockets[0].getsockname()[1]}"
        async with flavour.client("ManagementClient", url, "token", max_retries=0) as client:
            with pytest.raises(expected, match=words):
                await client.list_tasks()
        with pytest.raises(expected, match=words):
            async with flavour.connection(url, "token", "sub_1"):
                pass
