"""A password in a URL is read whole or refused, and no message has a part of it."""

from itertools import product
from urllib.parse import quote

import pytest
from psycopg.conninfo import conninfo_to_dict

from seapost.database.pool import check_dsn, redact_dsn
from seapost.errors import InvalidSetting
from tests.kit import commands

WHOLE = ["Qq?Zz", "Qq#Zz", "Qq:Zz", "Qq?Zz+a&&ssl=true", "7391", "Qq,Zz"]
SPLIT = ["Qq/Zz", "7391/Zz", "/Zz", "7391/", "Qq@Zz", "Qq@", "@Zz", "Qq@Zz/Ww", "Qq@Zz:7391", "Qq/Zz@Ww", "Qq:7391/Zz"]
SPLIT += ["7391/Zz?Ww", "7391/Zz#Ww", "Qq?Zz/Ww", "7391,Qq/Zz", "Qq%Zz", "Qq%ffZz", "Qq%"]
SCHEMES = ["postgresql", "postgres", "postgresql+psycopg"]
PLACES = ["db/shop", "db:5432/shop?sslmode=require", "db:5432", "[::1]/shop", "a:1,b:2/shop"]


def urls(password):
    """The password with each scheme and each way to write the rest."""
    return [f"{scheme}://app:{password}@{place}" for scheme, place in product(SCHEMES, PLACES)]


@pytest.mark.parametrize("password", WHOLE + SPLIT)
def test_a_password_is_read_whole(password):
    """Encoded, as the error advises, and also plain where libpq allows that."""
    for url in urls(quote(password, safe="")) + urls(password) * (password in WHOLE):
        assert conninfo_to_dict(check_dsn(url))["password"] == password, url


@pytest.mark.parametrize("password", SPLIT)
def test_a_password_that_libpq_would_split_is_refused(password):
    """The error is the same for all, and has no other attached."""
    for url in urls(password):
        with pytest.raises(InvalidSetting, match="percent-encode") as caught:
            check_dsn(url)
        assert caught.value.__context__ is None
        assert not [part for part in ("Qq", "Zz", "Ww", "7391") if part in f"{caught.value} {redact_dsn(url)}"]


def test_a_url_with_two_readings_is_accepted_but_not_shown():
    """It may have a password with a slash, or a port and a database with an @."""
    assert redact_dsn(check_dsn("postgresql://app:7391/Zz@db")) == ""


@pytest.mark.parametrize(
    "dsn",
    [
        "postgresql://db:5432/shop?user=ada@example.com&sslrootcert=/etc/a@b/c:d",
        "postgresql://app:secret@db:5432/ada@example.com",
        "postgresql://db:5432/a%40b%2Fc",
        "postgresql://db:/shop",
        "postgresql://app:secret@/shop?host=/run/user@1/pg",
        "postgresql://app:secret@%2Frun%2Fuser%401/shop",
        "postgresql://a:1,b,c:3/shop",
        "host=db port=5432 user=a@b password=c/d@e:f/g",
        "",
    ],
)
def test_other_uses_of_those_characters_stay(dsn):
    """These are read as they are meant."""
    assert check_dsn(dsn) == dsn


@pytest.mark.parametrize(
    "line", ["seapost status", "orbit migrate up", "orbit demo --dsn URL", "oceanway doctor", "oceanway demo --dsn URL"]
)
def test_each_program_says_to_encode(line, tmp_path):
    """The login is a folder of this test, so a program that took it for the host would reach nothing else."""
    url = f"postgresql://{quote(str(tmp_path), safe='')}:7391/Zz@db/shop"
    names = ["DATABASE_URL", *(f"OCEANWAY_DATABASES_{one}" for one in ("CORE", "METERING", "BILLING"))]
    program, *arguments = line.replace("URL", url).split()
    done = getattr(commands, program)(*arguments, folder=tmp_path, env=dict.fromkeys(names, url))
    said = done.stdout + done.stderr
    assert (done.code > 0, "percent-encode" in said, "7391" in said, "Zz" in said) == (True, True, False, False), said
