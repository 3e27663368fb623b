"""Retry, Retire and Cancel: which of them a request asks for, its preview, and its answer."""
# pyright: basic
# Django has no types of its own.

from collections import defaultdict
from collections.abc import Callable, Iterable
from functools import partial
from uuid import UUID

from asgiref.sync import async_to_sync, sync_to_async
from django.contrib import messages
from django.core.exceptions import PermissionDenied
from django.http import HttpResponse, HttpResponseRedirect
from django.utils.dateparse import parse_datetime

from seapost.django.admin._access import Request, may
from seapost.model.commands import as_typed
from seapost.model.deliveries import WAITING, DeliveryFilter
from seapost.model.errors import InvalidSetting, SeapostError
from seapost.runtime import Operator
from seapost.runtime.operator import cancelling
from seapost.runtime.operator.arguments import check_uuid
from seapost.runtime.operator.changes import Change, EventIds, Preview
from seapost.runtime.serving.submissions import once, outbox_answers

_BUTTONS = ("retire_all", "retry_all", "retire", "retry")


class ListAction:
    """A press of one of the list's buttons, the confirmation of its preview, or the link to the next preview."""

    def __init__(self, request: Request, operator: Operator, where: DeliveryFilter) -> None:
        self._request, self._operator, self._where = request, operator, where
        begun = request.GET.get("continue"), request.POST.get("button")
        named = (one for one in _BUTTONS if one in request.POST or one in begun)
        self._button = next(named, "retry")
        self._action, _, self._all = self._button.partition("_")
        if not may(request, f"{self._action}_delivery"):
            raise PermissionDenied
        if self._all and request.GET.get("q", "").strip():
            raise InvalidSetting(f"During a search, select the rows to {self._action}.")
        self._ticked = _event_ids(request.POST.getlist("delivery"))
        self._is_single = not self._all and len(request.POST.getlist("delivery")) == 1
        self._change = partial(
            Change,
            action=self._action,
            is_single=self._is_single,
            may_read=may(request, "view_payload"),
            in_thread=lambda read: sync_to_async(read)(),  # masking may import the project's tasks
        )

    def respond(self, render: Callable[..., HttpResponse]) -> HttpResponse:
        """The preview, or else the change and its answer."""
        form, mistake = self._request.POST, ""
        if not (self._all or self._ticked):
            return _answer(self._request, [(messages.WARNING, "Select at least one delivery.")], self._link())
        if (
            "events" in form
            or (self._button == "retire" and "reason" in form)
            or async_to_sync(self._needs_no_preview)()
        ):
            try:
                said = async_to_sync(self._apply_once)()
            except InvalidSetting as error:
                mistake = as_typed(str(error))
            else:
                return _answer(self._request, said, self._link(form.get("after")))
        found = async_to_sync(self._preview)()
        kept = [("button", self._button), ("as_of", found.as_of.isoformat()), ("after", found.next or "")]
        kept += [("single", "1")] if found.overrides_key else []
        kept += [("events", f"{name}/{' '.join(map(str, ids))}") for name, ids in found.event_ids.items()]
        kept += [("delivery", one) for one in form.getlist("delivery") if not self._all]
        return render(
            "preview",
            status=400 if mistake else 200,
            title=f"{self._action.title()} {'all that match' if self._all else 'deliveries'}",
            action=self._action,
            is_all=bool(self._all),
            found=found,
            warnings=[*map(as_typed, found.warnings)],
            kept=kept,
            mistake=mistake,
            reason=form.get("reason", ""),
            back=self._link(),
            following=self._link(found.next),
        )

    async def _needs_no_preview(self) -> bool:
        """A retry of ticked rows needs no preview, unless it sends a job whose unique key a later one has taken."""
        if self._button != "retry" or not self._is_single:
            return self._button == "retry"
        async with self._operator.session() as session:
            return not (await self._change(session, may_read=False).of_ticked(self._ticked)).overrides_key

    async def _preview(self) -> Preview:
        async with self._operator.session() as session:
            if self._all:
                cursor, is_mixed = self._request.GET.get("after"), not {*self._where.states} <= {*WAITING}
                return await self._change(session).of_matches(self._where, cursor=cursor, spares_healthy=is_mixed)
            return await self._change(session).of_ticked(self._ticked)

    async def _apply_once(self) -> list[tuple[int, str]]:
        """Django masks the CSRF token anew for each page, so it tells the renderings of a form apart."""
        if "csrfmiddlewaretoken" not in (form := self._request.POST):
            return await self._apply()
        answers = partial(outbox_answers, self._operator.settings)
        return await once(answers, (self._operator.actor, list(form.lists())), self._apply)

    async def _apply(self) -> list[tuple[int, str]]:
        form, said = self._request.POST, []
        case = "admin retry" if self._action == "retry" else form.get("reason", "").strip()
        as_of = parse_datetime(form.get("as_of", ""))
        async with self._operator.session() as session:
            change = self._change(session, is_single="single" in form)
            for name, ids in (_event_ids(form.getlist("events")) or self._ticked).items():
                try:
                    text, is_whole = await change.apply(name, ids, as_of=as_of, case=case, origin="admin")
                except SeapostError as error:
                    if not said:  # nothing has changed, so the form can be submitted again
                        raise
                    text, is_whole = str(error), False
                said.append((messages.SUCCESS if is_whole else messages.WARNING, f"In {name}: {as_typed(text)}"))
        return said

    def _link(self, after: str | None = None) -> str:
        """To the list, or to the preview of the matches after a cursor."""
        query = self._request.GET.copy()
        for name, value in {"continue": self._button, "after": after}.items():
            query.setlist(name, [value] if after else [])
        return f"{self._request.path}?{query.urlencode()}".removesuffix("?")


def cancel_job(
    request: Request, operator: Operator, event_id: UUID, render: Callable[..., HttpResponse]
) -> HttpResponse:
    """The preview, or else the cancellation and its answer. It ends a job, so it needs the permission to retire."""
    if not may(request, "retire_delivery"):
        raise PermissionDenied
    if request.method == "POST":
        text, is_done = async_to_sync(cancelling.cancel)(operator, event_id)
        level = messages.SUCCESS if is_done else messages.WARNING
        return _answer(request, [(level, text)], request.path.removesuffix("cancel/"))
    job, effect = async_to_sync(cancelling.preview)(operator, event_id)
    return render("cancel", title=f"Cancel this job of {job.task}", job=job, effect=effect)


def _answer(request: Request, said: list[tuple[int, str]], link: str) -> HttpResponse:
    """The first of two submissions may have left the same messages, which the browser never showed."""
    storage = messages.get_messages(request)
    pending = {str(one) for one in storage}
    storage.used = False  # pyright: ignore[reportAttributeAccessIssue]
    for level, text in said:
        if text not in pending:
            messages.add_message(request, level, text)
    return HttpResponseRedirect(link)


def _event_ids(values: Iterable[str]) -> EventIds:
    """Each value is a destination, a slash, and event IDs with spaces between them."""
    found = defaultdict[str, list[UUID]](list)
    for destination, _, texts in (one.partition("/") for one in values):
        found[destination] += map(check_uuid, texts.split(" "))
    return dict(found)
