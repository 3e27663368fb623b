"""The example of a customer's list of deliveries, and `manage.py seapost init`, in a Django project."""

import tomllib

import pytest

from tests.kit.documents import ROOT, blocks_of

PAGE = ROOT / "examples/webhook_page/README.md"
SETTINGS = """
INSTALLED_APPS = [f"django.contrib.{name}" for name in ("auth", "contenttypes", "sessions")]
INSTALLED_APPS += ["seapost.django", "jobs"]
MIDDLEWARE = ["django.contrib.sessions.middleware.SessionMiddleware"]
MIDDLEWARE += ["django.contrib.auth.middleware.AuthenticationMiddleware"]
TEMPLATES = [{"BACKEND": "django.template.backends.django.DjangoTemplates", "DIRS": ["jobs"]}]
ROOT_URLCONF, ALLOWED_HOSTS, TASKS = "jobs.urls", ["*"], {}
SEAPOST = {"SETTINGS": {"destinations": {"customers": {
    "allow_networks": ["127.0.0.1"], "backoff_min_seconds": 3600, "backoff_base_seconds": 3600,
    "backoff_max_seconds": 3600}}}}
"""
URLS = "from django.urls import path\nfrom .views import deliveries\nurlpatterns = [path('', deliveries)]"
OUTBOX = """
import seapost
class Notified(seapost.Event, type="customer.notified@1"):
    text: str
endpoints = {}
def find(transaction, event):
    if event.text == "retired" and not endpoints.get("repaired"):
        raise seapost.Retire("given up")
    is_up = event.text == "delivered" or endpoints.get("repaired")
    return seapost.WebhookEndpoint(1, endpoints["url"], ["whsec_" + "c2VjcmV0" * 4]) if is_up else None
application = seapost.Application("shop")
application.route(Notified, seapost.Destination("customers", webhook=seapost.EndpointLookup(find)))
"""
VISIT = """
import asyncio, re, threading, time, uuid
from http.server import BaseHTTPRequestHandler, HTTPServer
from django.contrib.auth.models import User
from django.db import transaction
from django.test import Client
from seapost.adapters.django import append
from seapost.django import project
from seapost.runtime import Worker
from jobs.models import Sent
from jobs.outbox import Notified, application, endpoints

got = []
class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["content-length"]))
        got.append(self.headers["webhook-id"])
        self.send_response(204)
        self.end_headers()
server = HTTPServer(("127.0.0.1", 0), Handler)
threading.Thread(target=server.serve_forever, daemon=True).start()
endpoints["url"] = f"http://127.0.0.1:{server.server_port}/"

def until(condition):
    end = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < end, (got, client.get("/").content)
        time.sleep(0.05)
def shown():
    return dict(re.findall(r': (\\w+)\\s+<button name="id" value="(.*?)"', client.get("/").content.decode())[::-1])

client, acme, zeta = Client(), User.objects.create(username="acme"), User.objects.create(username="zeta")
with transaction.atomic():
    ids = [str(Sent.objects.create(id=append(Notified(text=text)), owner=owner).id)
           for owner, text in [(acme, "retrying"), (acme, "retired"), (acme, "delivered"), (zeta, "other")]]
    Sent.objects.create(id=uuid.uuid4(), owner=acme)  # its event is gone
assert client.get("/").status_code == 302
client.force_login(acme)
def visit():
    until(lambda: shown() == dict(zip(["pending", "retired", "acknowledged"], ids)))
    endpoints["repaired"] = True
    assert client.post("/", {"id": ids[3]}).status_code == 404
    assert [client.post("/", {"id": one}).status_code for one in ids[:3]] == [302] * 3
    until(lambda: sorted(got) == sorted([*ids[:3], ids[2]]) and list(shown()) == ["acknowledged"])
async def main(settings):
    async with Worker(application, settings=settings):
        await asyncio.to_thread(visit)
asyncio.run(main(project.settings()))
"""


@pytest.mark.scenario
@pytest.mark.req("WHK-02")
def test_the_button_sends_a_retrying_a_retired_and_a_delivered_event(site):
    """A customer sees and resends only its own events."""
    site.write(SETTINGS, urls=URLS, outbox=OUTBOX, visit=VISIT)
    for block in blocks_of(PAGE):
        if block.order.startswith("file: "):
            (site.folder / "jobs" / block.order.removeprefix("file: ")).write_text(block.text)
    site.manage("makemigrations", "jobs")
    site.manage("migrate")
    site.manage("shell", "-c", "import jobs.visit")


def test_init_writes_no_embedded_database(site):
    """The project has its own, so a plain `seapost` command must not start another."""
    site.write()
    site.manage("seapost", "init")
    written = tomllib.loads((site.folder / "seapost.toml").read_text())
    assert (written["database"], "consumer" in written) == ({}, False)
