"""What an exception means for its event: the class decides, never the text."""

from types import FunctionType
from typing import Any

import psycopg
import pytest
from psycopg import errors
from psycopg_pool import PoolTimeout, TooManyRequests

from seapost.inbox.failures import TransactionLost, outcome_of
from seapost.model.errors import EventConflict, Reject, Retry
from seapost.model.outcome import ErrorCode, NonRetryable, Outcome, Retryable
from seapost.telemetry.error_details import showing_details


@pytest.mark.req("RTY-01", "RTY-02", "RTY-03", "REF-07")
@pytest.mark.parametrize(
    ("error", "outcome"),
    [
        (Retry(), Retryable(ErrorCode.DEPENDENCY_UNAVAILABLE, "r")),
        (Retry(after_seconds=3, code="fence_unbindable"), Retryable(ErrorCode.FENCE_UNBINDABLE, "r", 3)),
        (Retry(after_seconds=-3, code="nonsense"), Retryable(ErrorCode.DEPENDENCY_UNAVAILABLE, "r")),
        (Retry(after_seconds=float("nan")), Retryable(ErrorCode.DEPENDENCY_UNAVAILABLE, "r")),
        (Reject(), NonRetryable(ErrorCode.HANDLER_REJECTED, "r")),
        (Reject(code="identity_conflict"), NonRetryable(ErrorCode.IDENTITY_CONFLICT, "r")),
        (Reject(code="policy_max_attempts"), NonRetryable(ErrorCode.HANDLER_REJECTED, "r")),
        (errors.SerializationFailure(), Retryable(ErrorCode.DEPENDENCY_UNAVAILABLE, "r")),
        (errors.DeadlockDetected(), Retryable(ErrorCode.DEPENDENCY_UNAVAILABLE, "r")),
        (errors.QueryCanceled(), Retryable(ErrorCode.TIMEOUT, "r")),
        (errors.LockNotAvailable(), Retryable(ErrorCode.TIMEOUT, "r")),
        (errors.IdleInTransactionSessionTimeout(), Retryable(ErrorCode.TIMEOUT, "r")),
        (errors.TooManyConnections(), Retryable(ErrorCode.CAPACITY_PROTECTED, "r")),
        (TooManyRequests(), Retryable(ErrorCode.CAPACITY_PROTECTED, "r")),
        (PoolTimeout(), Retryable(ErrorCode.DEPENDENCY_UNAVAILABLE, "r")),
        (psycopg.OperationalError("gone"), Retryable(ErrorCode.DEPENDENCY_UNAVAILABLE, "r")),
        (errors.UniqueViolation(), Retryable(ErrorCode.DEPENDENCY_UNAVAILABLE, "r")),
        (EventConflict(), Retryable(ErrorCode.DEPENDENCY_UNAVAILABLE, "r")),
        (ZeroDivisionError(), Retryable(ErrorCode.DEPENDENCY_UNAVAILABLE, "r")),
    ],
)
def test_error_has_its_outcome(error: Exception, outcome: Outcome) -> None:
    """Each class of error has one outcome; only Reject is non_retryable, and no unknown code gets through."""
    assert outcome_of(error, "r") == outcome


def test_a_message_names_the_cause_behind_a_wrapper() -> None:
    """For a task group, and for a handler that caught a database error."""
    group = ExceptionGroup("outer", [ExceptionGroup("inner", [KeyError("rate")])])
    with showing_details():
        assert outcome_of(group, "ref").message == "KeyError: 'rate'"
        assert "caught the database error" in outcome_of(TransactionLost(), "ref").message


def raised(*frames: tuple[str, str], message: str = "ada") -> BaseException:
    """An error that passed through these modules and files, on line 2 of each."""

    def call() -> None:
        raise KeyError(message)

    step: Any = FunctionType(call.__code__, {"__name__": "json.decoder"}, closure=call.__closure__)
    for module, file in reversed(frames):
        names = {"__name__": module, "inner": step}
        exec(compile("def step():\n    inner()", file, "exec"), names)  # noqa: S102 - a frame of that file
        step = names["step"]
    with pytest.raises(KeyError) as caught:
        step()
    return caught.value.with_traceback(caught.tb.tb_next)


OWN = ("seapost.inbox.handlers.handler", "/venv/site-packages/seapost/inbox/handlers/handler.py")
LIBRARY = ("stripe.api", "/venv/site-packages/stripe/api.py")


@pytest.mark.req("SEC-17")
@pytest.mark.parametrize(
    ("frames", "place"),
    [
        ([OWN, ("shop.mail", "/home/ada/shop/mail.py"), ("tax", "/home/ada/tax/__init__.py")], "tax/__init__.py"),
        ([OWN, LIBRARY, ("__main__", "/home/ada/app.py"), LIBRARY, ("shop", "<string>")], "app.py"),
        ([OWN, ("shop.mail", "/venv/site-packages/shop/mail.py"), LIBRARY], "shop/mail.py"),
        ([OWN, ("psycopg.cursor", "/venv/site-packages/psycopg/cursor.py")], None),
    ],
)
def test_the_place_is_the_applications_innermost_line(frames: list[tuple[str, str]], place: str | None) -> None:
    """Never a library's line, a home directory or the message; and a long message does not displace it."""
    error = raised(*frames, message="ada" * 500)
    assert outcome_of(error, "r").message == (place and f"KeyError at {place}:2")
    assert outcome_of(ExceptionGroup("", [error]), "r").message == (place and f"KeyError at {place}:2")
    with showing_details():
        assert outcome_of(error, "r").message.endswith(f"… at {place}:2" if place else "…")
