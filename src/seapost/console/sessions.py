"""The sessions of a login token, and their end at a logout (SEC-18).

A session's cookie is signed, so every process with the same token accepts it. A logout therefore has to reach the other
processes through the database. It is stored as the answer to a form whose ID is the session's, and answers are kept for
a day, which is longer than a session lasts.
"""

import hmac
import time
from http import HTTPStatus
from typing import Final, Literal, NamedTuple
from uuid import UUID, uuid4

import jwt

from seapost.console.problems import problem_of
from seapost.runtime.serving.submissions import Answers

SESSION_SECONDS: Final = 12 * 3_600
_ENDED: Final = "logged out"

State = Literal["open", "local", "ended"]
"""What a process knows about a session. It is `local` if the database login may not read or store a logout."""


class LoginSession(NamedTuple):
    """The content of a valid cookie."""

    session_id: UUID
    expires_at: int


class Sessions:
    """Those of one token. Without `answers`, a method uses only what this process knows."""

    def __init__(self, token: str) -> None:
        self._key = jwt.Key.from_secret(hmac.digest(token.encode(), b"seapost console session", "sha256"), "HS256")
        self._known: dict[LoginSession, State] = {}

    def begin(self) -> str:
        """The cookie of a new session."""
        session = LoginSession(uuid4(), int(time.time()) + SESSION_SECONDS)
        self._note(session, "open")
        return jwt.encode({"jti": str(session.session_id), "exp": session.expires_at}, self._key)

    async def is_open(self, cookie: str, answers: Answers | None) -> bool:
        """While the database is unavailable, this raises its error unless the process has seen the session open."""
        if (session := self._read(cookie)) is None:
            return False
        if answers is not None and self._known.get(session) in (None, "open"):
            try:
                self._note(session, "ended" if await answers(session.session_id, None) == _ENDED else "open")
            except Exception as error:
                problem = problem_of(error)
                if problem is not None and problem.status == HTTPStatus.FORBIDDEN:
                    self._note(session, "local")
                elif problem is None or session not in self._known:
                    raise
        return self._known.get(session) != "ended"

    async def end(self, cookie: str, answers: Answers | None) -> bool:
        """End the session in this process. Return False if the database could not pass that on to the others."""
        if (session := self._read(cookie)) is None:
            return True
        self._note(session, "ended")
        try:
            if answers is not None:
                await answers(session.session_id, None)  # only a form that has begun can get an answer
                await answers(session.session_id, _ENDED)
        except Exception as error:
            if problem_of(error) is None:
                raise
            return False
        return True

    def _read(self, cookie: str) -> LoginSession | None:
        try:
            claims = jwt.decode(cookie, self._key)
            return LoginSession(UUID(claims["jti"]), claims["exp"])
        except jwt.InvalidTokenError, KeyError:  # an earlier release's cookie has no ID, so no logout could end it
            return None

    def _note(self, session: LoginSession, state: State) -> None:
        if session not in self._known:
            self._known = {one: known for one, known in self._known.items() if one.expires_at >= time.time()}
        if self._known.get(session) != "ended":  # a check can finish after a logout that began later
            self._known[session] = state
