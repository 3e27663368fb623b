"""Credentials, permissions and TLS, each against a server that enforces them."""

import base64
import binascii
import io
import json
from contextlib import nullcontext
from importlib.util import find_spec

import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from seapost.errors import InvalidSetting
from seapost.telemetry import logging
from tests.kit.broker import APPLIED, Deployment, Recorder, servers, until_reference
from tests.kit.consumer import claim
from tests.kit.tls import self_signed
from tests.nats.permissions import documented_permissions

pytestmark = pytest.mark.req("BRK-07")


async def delivers(deployment, **settings):
    """Assert one round trip."""
    async with deployment.connected(Recorder(), **settings) as transport:
        assert await transport.deliver([claim()], timeout_seconds=30) == [APPLIED]


class NKey:
    """A NATS key pair of the kind `O`perator, `A`ccount or `U`ser."""

    def __init__(self, kind):
        self.key, prefix = Ed25519PrivateKey.generate(), (ord(kind) - ord("A")) << 3
        self.public = self._text(bytes([prefix]) + self.key.public_key().public_bytes_raw())
        self.seed = self._text(bytes([144 | prefix >> 5, (prefix & 31) << 3]) + self.key.private_bytes_raw())

    def _text(self, raw):
        return base64.b32encode(raw + binascii.crc_hqx(raw, 0).to_bytes(2, "little")).decode().rstrip("=")

    def issue(self, subject, **claims):
        """A NATS JWT about another key."""
        body = {"iss": self.public, "sub": subject.public, "iat": 1, "nats": {"version": 2, **claims}}
        parts = [json.dumps(one).encode() for one in ({"typ": "JWT", "alg": "ed25519-nkey"}, body)]
        signed = b".".join(base64.urlsafe_b64encode(one).rstrip(b"=") for one in parts)
        return (signed + b"." + base64.urlsafe_b64encode(self.key.sign(signed)).rstrip(b"=")).decode()


@pytest.mark.parametrize(
    ("config", "settings", "userinfo"),
    [
        ('user: ada, password: "hunter2,@"', {"nats_user": "ada", "nats_password": "hunter2,@"}, "ada:hunter2%2C%40"),
        ("token: hunter2", {"nats_token": "hunter2"}, "hunter2"),
    ],
)
async def test_password_and_token(tmp_path, config, settings, userinfo):
    """They work as settings and in the URL. A wrong one is explained, and not logged even at level debug."""
    with servers(tmp_path, config=f"authorization {{ {config}, timeout: 20 }}") as server:
        deployment, log = Deployment(tmp_path, server.url), io.StringIO()
        await delivers(deployment, **settings)
        await delivers(deployment, url=server.url.replace("//", f"//{userinfo}@"))
        deployment.url = server.url.replace("//", f"//{userinfo}x@")
        logging.configure("debug", log)
        try:
            async with deployment.listener(Recorder(), problem="authorization"), deployment.transport() as transport:
                await until_reference(transport, [claim()], "broker_unavailable")
        finally:
            logging.configure()
    assert "authorization violation" in log.getvalue()
    assert "hunter2" not in log.getvalue() + repr(deployment.settings("east", **settings))


async def test_creds_file_with_the_documented_permissions(tmp_path):
    """A user JWT and its seed log in to a server in operator mode, also from a file with CRLF line endings."""
    operator, system, account, user = map(NKey, "OAAU")
    unlimited = dict.fromkeys(("subs", "data", "payload"), -1)
    limits = unlimited | dict.fromkeys(("conn", "disk_storage", "streams", "consumer"), -1)
    accounts = {
        system.public: operator.issue(system, type="account"),
        account.public: operator.issue(account, type="account", limits=limits),
    }
    config = f"""
        operator: "{operator.issue(operator, type="operator")}"
        system_account: {system.public}
        resolver: MEMORY
        resolver_preload: {json.dumps(accounts)}"""
    rights = documented_permissions("billing")
    jwt = account.issue(
        user, type="user", pub={"allow": rights["publish"]}, sub={"allow": rights["subscribe"]}, **unlimited
    )
    blocks = {"NATS USER JWT": jwt, "USER NKEY SEED": user.seed}
    text = "".join(f"-----BEGIN {name}-----\n{value}\n------END {name}------\n\n" for name, value in blocks.items())
    (tmp_path / "user.creds").write_text(text, newline="\r\n")
    with servers(tmp_path, config=config) as server:
        await delivers(Deployment(tmp_path, server.url), nats_credentials_file=tmp_path / "user.creds")


async def test_nkey_seed(tmp_path):
    """A seed alone logs in where the `nkeys` package is installed; elsewhere the error names the package."""
    user = NKey("U")
    (tmp_path / "user.nk").write_text(user.seed + "\n")
    with servers(tmp_path, config=f"authorization {{ users: [{{nkey: {user.public}}}] }}") as server:
        deployment = Deployment(tmp_path, server.url)
        with nullcontext() if find_spec("nkeys") else pytest.raises(InvalidSetting, match="pip install nkeys"):
            await delivers(deployment, nats_credentials_file=tmp_path / "user.nk")


async def test_mutual_tls(tmp_path):
    """The client presents its certificate, and refuses a server that it cannot verify."""
    ours, theirs = self_signed(tmp_path, "client"), self_signed(tmp_path, "127.0.0.1")
    config = f'tls {{ cert_file: "{theirs}", key_file: "{theirs}", ca_file: "{ours}", verify: true, timeout: 20 }}'
    with servers(tmp_path, config=config) as server:
        deployment = Deployment(tmp_path, server.url, nats_certificate_file=ours)
        await delivers(deployment, ca_file=theirs)
        async with deployment.listener(Recorder(), problem="certificate verification failed", ca_file=ours):
            pass


async def test_tls_is_not_downgraded(deployment):
    """A `tls://` URL never works with a plaintext server."""
    async with deployment.listener(Recorder(), problem="not offer TLS", url=deployment.url.replace("nats:", "tls:")):
        pass
