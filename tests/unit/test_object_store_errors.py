"""Failures of an object store name their cause and reveal no credentials."""

import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest
from obstore.store import S3Store

from seapost.model.errors import ArchiveUnreadable
from seapost.upkeep.archive.storage import Bucket
from seapost.upkeep.archive.store_errors import ObjectStoreError
from tests.kit.serving import free_port


class _Refusing(BaseHTTPRequestHandler):
    def do_GET(self):
        status, code = self.path.split("/")[1:3]
        self.send_response_only(int(status))
        self.end_headers()
        self.wfile.write(f"<Error><Code>{code}</Code><Token-0>hunter2</Token-0></Error>".encode())

    def do_PUT(self):
        self.do_GET()


@pytest.fixture(scope="module")
def endpoint():
    """Serve the S3 error that the path names, as in `/403/AccessDenied`."""
    with HTTPServer(("127.0.0.1", 0), _Refusing) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def bucket(url, *, allow_http=True):
    """A bucket with explicit credentials, so that the client looks for none."""
    config = {"endpoint": url, "region": "us-east-1", "access_key_id": "fake", "secret_access_key": "hunter2"}
    store = S3Store("b", config=config, client_options={"allow_http": allow_http}, retry_config={"max_retries": 0})
    return Bucket(store, "s3://b", "p")


@pytest.mark.parametrize(
    ("answer", "cause"),
    [
        ("403/AccessDenied", "access was denied"),
        ("400/ExpiredToken", "access was denied.*ExpiredToken"),
        ("404/NoSuchBucket", "bucket does not exist"),
        ("301/PermanentRedirect", "AWS_REGION"),
        ("503/SlowDown", "overloaded"),
    ],
)
def test_a_refusal_names_its_cause(endpoint, answer, cause):
    """Listing, reading and writing agree."""
    place = bucket(f"{endpoint}/{answer}")
    for operation in (place.folders, lambda: place.read("a"), lambda: place.write("a", b"")):
        with pytest.raises(ObjectStoreError, match=cause) as caught:
            operation()
        assert "hunter2" not in str(caught.value)


def test_a_wrong_endpoint_differs_from_a_missing_file(endpoint):
    """Only the missing file is a fault of the archive."""
    with pytest.raises(ObjectStoreError, match="AWS_ALLOW_HTTP"):
        bucket(endpoint, allow_http=False).size("a")
    with pytest.raises(ObjectStoreError, match="refused the connection"):
        bucket(f"http://127.0.0.1:{free_port()}").size("a")
    with pytest.raises(ObjectStoreError, match="not a valid URL"):
        bucket(endpoint.removeprefix("http://")).size("a")
    with pytest.raises(ArchiveUnreadable):
        bucket(f"{endpoint}/404/NoSuchKey").read("a")
