"""A failure's message and traceback on the wire."""

import json

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from seapost.model import ErrorCode, Retryable
from seapost.transport import decode_response, encode_response
from tests.kit.consumer import claim, request_of

pytestmark = pytest.mark.req("SEC-17")
REQUEST = request_of([claim()])
TEXTS = st.builds(lambda text, times: text * times, st.text(st.characters(), max_size=8), st.sampled_from([1, 9_000]))


@given(TEXTS, TEXTS, st.sampled_from([0, 1, 30, 3_000, 15_872]))
@example("\U0001f600" * 600, "\U0001f600" * 9_000, 15_872)
@example("\0\ud800", "\uffff\\\n" * 9_000, 3_000)
def test_any_text_fits_its_room_and_can_be_read(message, traceback, room):
    """Without room, the body is that of earlier releases."""
    sent = Retryable(ErrorCode.TIMEOUT, message=message, traceback=traceback)
    body = encode_response(REQUEST, [sent], text_bytes_max=room)
    assert len(body) <= len(encode_response(REQUEST, [Retryable(ErrorCode.TIMEOUT)])) + room
    [read] = decode_response(body, REQUEST, body_bytes_max=len(body))
    if room >= 3_000:
        assert read.message == sent.message
        assert (read.traceback or "")[-100:] == (sent.traceback or "")[-100:]


def test_a_peers_text_is_bounded():
    """A consumer in another language need not know the limits."""
    document = json.loads(encode_response(REQUEST, [Retryable(ErrorCode.TIMEOUT)]))
    document["results"][0] |= {"message": "\x1b\r\n" + "m" * 900, "traceback": "t" * 9_000 + "\r\nend\u202e"}
    [read] = decode_response(json.dumps(document).encode(), REQUEST, body_bytes_max=20_000)
    assert read.message == "\\x1b " + "m" * 494 + "…"
    assert read.traceback == "…" + "t" * 7_989 + "\nend\\u202e"
