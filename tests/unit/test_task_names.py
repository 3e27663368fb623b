"""A task's name is stored as an aggregate kind, and shown as it was given."""

import pytest

from seapost.contracts.identifiers import AGGREGATE_KIND_LENGTH_MAX, check_name
from seapost.model.task_names import kind_of, task_fields, task_name

TYPE = "django.tasks.default@1"


@pytest.mark.parametrize(
    ("name", "shown"),
    [
        ("shop.tasks.Send mail", "shop.tasks.send_mail"),
        ("1/2", "x1_2"),
        ("发送邮件", "发送邮件"),
        ("shop.Отправить письмо", "shop.отправить_письмо"),
        ("मेल_भेजें", "मेल_भेजें"),
        ("ส่งอีเมล", "ส่งอีเมล"),
        ("café/\u202e\n\ud800", "café____"),
        ("xn--a", "xn--a"),
        ("xn--99999999", "xn--99999999"),
    ],
    ids=ascii,
)
def test_a_name_is_shown_in_its_own_script(name, shown):
    """Lists and logs agree, and a filter by the shown name finds the kind."""
    kind = check_name(kind_of(name))
    envelope = b'{"aggregate":{"id":"1","kind":"%b"' % kind.encode()
    assert (task_name(TYPE, f"{kind}/1"), task_fields(TYPE, envelope, 1)["task"], kind_of(shown)) == (
        shown,
        shown,
        kind,
    )


def test_a_long_name_is_still_a_valid_kind():
    """Punycode takes several characters for each letter."""
    name = "".join(chr(0x4E00 + 97 * one) for one in range(150))
    assert len(check_name(kind_of(name), length_max=AGGREGATE_KIND_LENGTH_MAX)) == AGGREGATE_KIND_LENGTH_MAX
