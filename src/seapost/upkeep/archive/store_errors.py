"""Translates obstore's exceptions into one line that names the cause and the setting to check."""

import re
from collections.abc import Generator
from contextlib import contextmanager
from typing import Final

DETAIL_LENGTH_MAX: Final = 400

# obstore raises `GenericError` for most of these, so only its text tells them apart. The first match wins.
_CAUSES: Final = (
    (r"NoSuchBucket|ContainerNotFound", "the bucket does not exist"),
    (r"BadScheme", "the endpoint uses http://; use https://, or set {prefix}_ALLOW_HTTP=true"),
    (r"InvalidCertificate", "the endpoint's TLS certificate failed verification"),
    (
        r"PermissionDenied|Unauthenticated|status: 40[13]\b|ExpiredToken|InvalidToken",
        "access was denied; check the credentials in the {prefix}_* variables, and their permissions",
    ),
    (r"/latest/api/token|TokenRequest", "no credentials could be obtained; check the {prefix}_* variables"),
    (r"BareRedirect|AuthorizationHeaderMalformed", "the bucket is in another region; check {prefix}_REGION"),
    (r"dns error", "the endpoint's host name does not resolve"),
    (r"ConnectionRefused", "the endpoint refused the connection"),
    (r"TimedOut|kind: Timeout", "the request timed out"),
    (r"status: (429|5\d\d)\b", "the service is overloaded or unavailable; try again"),
    (r"InvalidUri|RelativeUrlWithoutBase", "the endpoint is not a valid URL; check {prefix}_ENDPOINT"),
)
_PREFIXES: Final = {"s3": "AWS", "gs": "GOOGLE", "az": "AZURE"}


class ObjectStoreError(OSError):
    """The object store is misconfigured, unreachable or refuses the request. The archive itself may be intact."""


@contextmanager
def explained(location: str) -> Generator[None]:
    """Raise `ObjectStoreError` for a failure of obstore; a missing object stays `FileNotFoundError`."""
    try:
        yield
    except BaseException as error:
        # A Rust panic, as for a malformed endpoint, arrives as a BaseException that cannot be imported.
        if not isinstance(error, Exception) and type(error).__name__ != "PanicException":
            raise
        text = str(error)
        if isinstance(error, FileNotFoundError) and not re.search(_CAUSES[0][0], text):
            raise
        cause = next((cause for sign, cause in _CAUSES if re.search(sign, text)), "check the {prefix}_* variables")
        cause = cause.format(prefix=_PREFIXES.get(location.partition(":")[0], "AWS"))
        raise ObjectStoreError(f"Cannot use the object store at {location}: {cause} ({_detail(text)}).") from None


def _detail(text: str) -> str:
    """The first line without the response body, URL queries and user information, all of which may hold credentials."""
    summary = re.sub(r"\?\S+|(?<=://)[^\s/]*@", "", re.split(r"[\n<{]", text, maxsplit=1)[0]).rstrip(": ")
    code = re.search(r"<Code>(\w+)</Code>", text)
    return summary[:DETAIL_LENGTH_MAX] + (f": {code[1]}" if code else "")
