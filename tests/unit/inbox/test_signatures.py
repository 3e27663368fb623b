"""A handler that cannot work is refused where it is defined, and one that can is not."""

import functools

import pytest

import seapost
from seapost.errors import InvalidSetting
from seapost.inbox.deciding.inbox import DecidingInbox


class Placed(seapost.Event, type="order.placed@1", producer="shop"):
    """`producer` is also an attribute of `Received`."""

    email: str
    producer: str = ""


@pytest.mark.parametrize("name", ["consumer", "batch", "effect"])
def test_a_decorator_needs_its_event_class(name):
    """Without it, the function would silently not be registered."""
    for given in (lambda _transaction, _event: None, "order.placed@1", dict):
        with pytest.raises(InvalidSetting, match=r"^event: must be a subclass of seapost.Event, as in `@inbox"):
            getattr(seapost.Inbox("mail"), name)(given)
    with pytest.raises(InvalidSetting, match=r"^event: "):
        DecidingInbox.consumer(seapost.Inbox("mail"), print)


def test_the_event_in_the_wrong_parameter_gets_a_warning():
    """By name or by annotation, in a plain or an asynchronous function."""

    async def annotated(session, order: Placed):
        await session.send(session, order.email)

    for function in (annotated, lambda _transaction, event: event.email.lower()):
        with pytest.warns(UserWarning, match="gets no transaction"):
            seapost.Inbox("mail").effect(Placed)(function)
    with pytest.warns(UserWarning, match=r"takes \(transaction, event\)"):
        seapost.Inbox("mail").consumer(Placed)(lambda event, _received: event.email)


def test_a_misnamed_parameter_that_may_work_gets_a_warning():
    """It names the function's own line."""

    def reassigned(first, event):
        event = first
        return event.email

    for function in (reassigned, lambda _first, event: event.producer, lambda first, event: (first.event.email, event)):
        inbox = seapost.Inbox("mail")
        with pytest.warns(UserWarning, match="wrong parameter, `event`") as caught:
            inbox.effect(Placed)(function)
        assert (len(inbox.handlers), caught[0].filename) == (1, __file__)


def test_right_handlers_pass_in_silence():
    """Also one whose decorator supplies the first argument."""

    def send(_session, event):
        return event.email

    supplied = functools.wraps(send)(lambda event, _received: send(None, event))
    for function in (supplied, lambda event, _received: event.email, lambda order, event=None: (order, event.email)):
        assert seapost.Inbox("mail").effect(Placed)(function) is function
    assert seapost.Inbox("mail").consumer(Placed)(send) is send
