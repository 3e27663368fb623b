"""Orbit behind a proxy: the published nginx configuration with TLS and a path prefix, and what proxies change."""

import os
import shutil
import socket
import ssl
import subprocess
import threading
from uuid import uuid4

import httpx
import pytest
from websockets.asyncio.server import serve

from orbit.sdk import OrbitApiError, TaskClient, TaskRunner, Unreachable
from packages.orbit.tests.kit.callers import Caller, code_of
from packages.orbit.tests.kit.consumer_scripts import collecting
from tests.kit.eventually import eventually, eventually_async
from tests.kit.serving import free_port
from tests.kit.tree import ROOT

pytestmark = pytest.mark.req("orbit:API-12")
NGINX = shutil.which("nginx", path=os.environ.get("PATH", "") + ":/usr/sbin")
CERTIFY = (
    "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -keyout key.pem -out certificate.pem"
    " -subj /CN=localhost -addext subjectAltName=IP:127.0.0.1"
)


def listens(port):
    """Whether the port accepts connections."""
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@pytest.fixture(scope="module")
def proxy(one_scene, tmp_path_factory):
    """The URL and certificate of nginx, running the example with only its addresses and paths replaced."""
    if NGINX is None or shutil.which("openssl") is None:
        pytest.skip("needs nginx and openssl")
    folder, port = tmp_path_factory.mktemp("nginx"), free_port()
    subprocess.run(CERTIFY.split(), cwd=folder, check=True, capture_output=True)
    site = (ROOT / "examples/orbit/nginx.conf").read_text().replace("/etc/orbit", str(folder))
    site = site.replace("127.0.0.1:8080", one_scene.base_url.removeprefix("http://"))
    site = site.replace("listen 443", f"listen 127.0.0.1:{port}")
    paths = "".join(f"{name}_temp_path {name};" for name in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    (folder / "nginx.conf").write_text(
        f"daemon off; master_process off; pid pid; error_log stderr; events {{}}\nhttp {{access_log off;{paths}{site}}}"
    )
    with subprocess.Popen([NGINX, "-p", folder, "-c", "nginx.conf"]) as process:
        try:
            eventually(lambda: listens(port), what="nginx")
            yield f"https://127.0.0.1:{port}/orbit", folder / "certificate.pem"
        finally:
            process.kill()


async def test_the_largest_result_passes_through_nginx(one_scene, proxy, flavour):
    """Every client of the SDK works below the prefix and trusts the private CA."""
    (url, ca), token, received = proxy, one_scene.caller().token, []
    async with flavour.client("ManagementClient", url, token, ca=ca) as manager:
        subscription = (await manager.create_subscription(name=str(flavour.is_async), queue="shipping")).subscription_id
    async with flavour.connection(url, token, subscription, ca=ssl.create_default_context(cafile=ca)) as connection:
        assert await connection.pull(1) == []
    async with flavour.client("TaskClient", url, token, worker_id="w", ca=str(ca)) as worker:
        await worker.submit("shipping", "x" * (2**20 - 2))
    runner = TaskRunner(url, token, ca=ca, tasks_max=1)
    runner.task("shipping")(lambda task: task.input)
    await runner.run_async()
    async with flavour.consuming(url, token, subscription, collecting(received), ca=ca) as consuming:
        await eventually_async(lambda: consuming.consumer.stats.acked == 1)
    assert len(received[0].result_text) == 2**20


async def test_threads_never_enter_openssl_together(one_scene, proxy, flavour):
    """A write beside a read can be lost, so no call may block or overlap another."""
    (url, ca), token, inside, faults = proxy, one_scene.caller().token, threading.Lock(), []

    def watched(method):
        def call(self, *arguments):
            if self.gettimeout() != 0 or not inside.acquire(blocking=False):
                faults.append(method.__name__)
                return method(self, *arguments)
            try:
                return method(self, *arguments)
            finally:
                inside.release()

        return call

    class Watched(ssl.SSLSocket):
        recv, send = watched(ssl.SSLSocket.recv), watched(ssl.SSLSocket.send)

    context = ssl.create_default_context(cafile=ca)
    context.sslsocket_class = Watched
    async with flavour.client("ManagementClient", url, token, ca=ca) as manager:
        made = await manager.create_subscription(name=f"threads-{flavour.is_async}", queue="billing")
    async with flavour.connection(url, token, made.subscription_id, ca=context) as connection:
        for _ in range(5):
            await connection.pull(1)
    assert faults == []


async def test_the_event_connection_follows_no_redirect(flavour):
    """The token goes only to the configured URL."""
    paths = []

    def redirect(connection, request):
        paths.append(request.path)
        response = connection.respond(307, "")
        response.headers["Location"] = "/elsewhere"
        return response

    async with serve(None, "127.0.0.1", 0, process_request=redirect) as server:
        url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
        with pytest.raises(OrbitApiError) as caught:
            async with flavour.connection(url, "orbit_" + "a" * 43, uuid4()):
                pass
    assert (caught.value.status, paths) == (307, ["/v1/events/connect"])


def test_an_unknown_certificate_is_refused_until_it_is_trusted(one_scene, proxy, monkeypatch):
    """The error says what to do, and SSL_CERT_FILE counts on loopback too."""
    (url, ca), token = proxy, one_scene.caller().token
    with TaskClient(url, token, worker_id="w", max_retries=0) as worker, pytest.raises(Unreachable, match="pass ca="):
        worker.submit("billing", 1)
    monkeypatch.setenv("SSL_CERT_FILE", str(ca))
    with TaskClient(url, token, worker_id="w") as worker:
        assert worker.submit("billing", 1).state == "queued"


def test_links_include_the_prefix(one_scene, proxy):
    """Location can be followed, OpenAPI names the public path, and metrics stay private."""
    url, ca = proxy
    with httpx.Client(base_url=url, verify=ssl.create_default_context(cafile=ca), trust_env=False) as client:
        caller = Caller(client, one_scene.caller().token)
        for path, body in (("/v1/tasks", {"input": 1}), ("/v1/event-subscriptions", {"name": "linked"})):
            made = caller.post(path, {"queue": "billing"} | body)
            assert caller.get(made.url.join(made.headers["location"])).json() == made.json()
        assert client.get("/openapi.json").json()["servers"] == [{"url": "/orbit"}]
        assert code_of(client.get("/missing")) == "ROUTE_NOT_FOUND"


def test_a_prefix_must_be_a_plain_path(one_scene):
    """Anything else is ignored."""
    ignored = dict.fromkeys(["//host", "https://host", "/a/../b", '/"', "/\\host", "a", "/"], "/")
    for prefix, url in (ignored | {"/a/b.c/": "/a/b.c"}).items():
        answer = one_scene.client.get("/openapi.json", headers={"X-Forwarded-Prefix": prefix})
        assert answer.json()["servers"] == [{"url": url}]


def test_a_missing_upgrade_is_426(one_scene):
    """This is the request that nginx forwards by default."""
    answer = one_scene.caller().get("/v1/events/connect")
    assert (answer.status_code, code_of(answer), answer.headers["upgrade"]) == (426, "UPGRADE_REQUIRED", "websocket")


def test_common_spellings_of_utf8_are_accepted(one_scene):
    """Another charset is refused by name."""
    headers = {"Authorization": f"Bearer {one_scene.caller().token}", "Idempotency-Key": "k"}
    for parameters in ("charset=utf8", ' Charset="UTF-8";', "v=1; charset = UTF_8", "", "charset=utf-16"):
        headers["Content-Type"] = f"application/json;{parameters}"
        answer = one_scene.client.post("/v1/tasks", content='{"queue":"billing","input":"é"}', headers=headers)
        assert answer.status_code == (415 if "16" in parameters else 201)
    assert "charset" in answer.json()["detail"]


def test_the_manual_shows_the_tested_configuration():
    """Line for line."""
    assert (ROOT / "examples/orbit/nginx.conf").read_text() in (ROOT / "docs/orbit/operations.md").read_text()
