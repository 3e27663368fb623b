"""The commands listen on an IPv6 address, and the URLs that they print lead there."""

import signal

import httpx
import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, PublicFormat

import seapost
from seapost.testing import assert_appended
from tests.kit.commands import Running
from tests.kit.eventually import eventually
from tests.kit.ipv6 import needs_ipv6

pytestmark = needs_ipv6

APP = """
import seapost

class Placed(seapost.Event, type="order.placed@1"): ...

billing = seapost.Inbox("billing")
billing.consumer(Placed)(lambda transaction, event: None)
"""
SETTINGS = """
[monitor]
host = "::1"
port = 0
[receiver]
host = "::1"
port = 0
public_key_files = ["public.pem"]
[workload]
private_key_file = "private.pem"
"""


class Placed(seapost.Event, type="order.placed@1"):
    """As in the application."""


def _assert_answers(url):
    assert url.startswith("http://[::1]:")
    with httpx.Client(trust_env=False, follow_redirects=True, timeout=30) as client:
        eventually(lambda: client.get(url).is_success, what=url)


@pytest.mark.scenario
@pytest.mark.parametrize("processes", ["1", "2"])
def test_a_dispatcher_delivers_to_a_receiver(database, tmp_path, processes):
    """With its monitor on IPv6 too, alone or behind a supervisor."""
    application = seapost.Application("shop")
    application.route(Placed, "billing")
    database.route(application)
    with database.connect() as connection:
        seapost.append(connection, Placed())
    key = Ed25519PrivateKey.generate()
    (tmp_path / "private.pem").write_bytes(key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))
    (tmp_path / "public.pem").write_bytes(
        key.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)
    )
    (tmp_path / "app.py").write_text(APP)
    (tmp_path / "seapost.toml").write_text(SETTINGS)
    options = {"folder": tmp_path, "env": {"SEAPOST_DATABASE_DSN": database.dsn}}
    with Running("serve", "app:billing", **options) as receiver:
        address = receiver.logged("server.started")["address"]
        _assert_answers(f"{address}/readyz")
        destination = f'[destinations.billing]\nurl = "{address}"\nallow_networks = ["::1"]'
        (tmp_path / "seapost.toml").write_text(SETTINGS + destination)
        with Running("dispatch", "--processes", processes, **options) as dispatcher:
            _assert_answers(f"{dispatcher.logged('server.started')['address']}/readyz")
            eventually(lambda: assert_appended(database, Placed).deliveries == {"billing": "acknowledged"})
            dispatcher.signal(signal.SIGTERM)
            assert dispatcher.finish().code == 0


def test_the_console_link_logs_in(database, tmp_path):
    """The console checks the Host header, in which the address has brackets."""
    with Running("console", "--host", "::1", "--port", "0", "--dsn", database.dsn, folder=tmp_path) as console:
        _assert_answers(console.printed(lambda line: line.startswith("Console: ")).split()[1])
