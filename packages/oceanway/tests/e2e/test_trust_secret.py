"""An installation whose processes share one secret and no file."""

import hashlib
import hmac
import re
from base64 import b64decode

import psycopg
import pytest

from oceanway.cli.main import run
from oceanway.demo import supervise
from oceanway.installation import grant_keys, keys
from oceanway.installation.layout import COMMAND_GATEWAY, PROCESSES
from oceanway.installation.settings import load_settings
from seapost.model.errors import InvalidSetting, InvalidToken

SECRET = "0123456789abcdef" * 2
VERIFIER = "select rolpassword from pg_authid where rolname = %s"


def accepts(verifier, password):
    """SCRAM's check (RFC 5802), because the tests' server asks for no password."""
    _, rounds, salt, stored, _ = re.split("[$:]", verifier)
    salted = hashlib.pbkdf2_hmac("sha256", password.encode(), b64decode(salt), int(rounds))
    return hashlib.sha256(hmac.digest(salted, b"Client Key", "sha256")).digest() == b64decode(stored)


def trust(secret):
    """The settings of a process that has only this secret."""
    return load_settings(environment={"OCEANWAY_TRUST_SECRET": secret}).trust


def test_keys_and_passwords_follow_the_secret():
    """The expected values come from `openssl dgst -sha256 -hmac`; they must never change."""
    source = trust(SECRET + "\n").source
    assert source.password("oceanway_serve_core") == "3eb98f80be72160d65cd63a6da9656bd1647f1a5ca10b0003120c0529c198ebf"
    assert (
        keys.private_key(source, "grants").private_bytes_raw().hex()
        == "b7aa86225853dedf7e5eeb50da75ba7a96d858706235ff9a69a809b44d06cc48"
    )
    token = keys.load_signer(source, COMMAND_GATEWAY, issuer="oceanway").mint(
        audience="a", scope="s", purpose="p", bindings={}
    )
    assert grant_keys.load_presenters(source, issuer="oceanway").verify(token).workload == COMMAND_GATEWAY
    with pytest.raises(InvalidToken):
        keys.load_verifier(trust(SECRET.upper()).source, issuer="oceanway").verify(token)
    with pytest.raises(InvalidSetting, match=r"trust\.secret"):
        trust("short")


@pytest.mark.scenario
@pytest.mark.req("GEN-07")
def test_an_installation_moves_from_its_folder_to_a_secret(database_server, tmp_path, monkeypatch):
    """`init` sets the derived passwords and writes no file, and the server has the verifier of each."""
    with supervise.open_folder() as folder, supervise.open_platform(folder, database_server.dsn()) as platform:
        prefix = load_settings(platform.config, {}).trust.login_prefix
        variables = {f"DATABASES_{name.upper()}": dsn for name, dsn in platform.dsns.items()}
        for name, value in (variables | {"TRUST_SECRET": SECRET, "TRUST_LOGIN_PREFIX": prefix}).items():
            monkeypatch.setenv(f"OCEANWAY_{name}", value)
        monkeypatch.chdir(tmp_path)
        assert run(["init"]) == 0
        assert list(tmp_path.iterdir()) == []
        settings = load_settings()
        for process in PROCESSES:
            with psycopg.connect(settings.process_dsn(process)) as own, psycopg.connect(database_server.dsn()) as admin:
                assert own.info.user == process.login_under(prefix)
                (verifier,) = admin.execute(VERIFIER, (own.info.user,)).fetchone()
                assert accepts(verifier, own.info.password)
