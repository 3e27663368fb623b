"""The server side of a service's reads: a fixed list of operations, and the checks of each call.

The checks, in order: the operation exists with this name and purpose; the caller's token is authentic; it names this
audience, scope and purpose, and is bound to this call; its workload may call the operation; every argument is valid.
Only then is the database queried. There are no listing, "latest" or administrative reads (SEC-08).
"""

from collections.abc import Callable, Sequence
from http import HTTPStatus
from typing import Any

from oceanway.contracts.base import Contract
from oceanway.contracts.reads import ReadOperation
from oceanway.pipeline.reads.call import SCOPE, Caller, ReadRequest, call_bindings, decode_request, encode_response
from oceanway.pipeline.reads.errors import CallRefused
from seapost.errors import ContractError, InvalidSetting, InvalidToken
from seapost.transport import TokenVerifier

type ReadFunction[A: Contract, R: Contract] = Callable[[Caller, Sequence[A]], Sequence[R | bytes]]
"""Answers a batch in order. Each result is a contract, or its canonical text assembled from stored bytes."""

_Registered = tuple[ReadOperation[Any, Any], ReadFunction[Any, Any]]


class Serving:
    """The reads of one service.

    Args:
        owner: the audience of every operation registered here.
        verifier: checks the tokens of callers.
    """

    def __init__(self, owner: str, *, verifier: TokenVerifier) -> None:
        self.owner = owner
        self._verifier = verifier
        self._registered: dict[str, dict[str, _Registered]] = {}

    @property
    def operations(self) -> tuple[ReadOperation[Any, Any], ...]:
        """All registered operations."""
        return tuple(entry[0] for purposes in self._registered.values() for entry in purposes.values())

    def knows(self, name: str) -> bool:
        """Whether an operation of this name is registered, for any purpose."""
        return name in self._registered

    def register[A: Contract, R: Contract](self, operation: ReadOperation[A, R], function: ReadFunction[A, R]) -> None:
        """Register the function that implements an operation.

        Raises:
            InvalidSetting: the operation belongs to another service, has no caller, or is already registered.
        """
        if operation.audience != self.owner:
            raise InvalidSetting(f"{operation.name} is a read of {operation.audience}, not of {self.owner}.")
        if not operation.callers:
            raise InvalidSetting(f"{operation.name} must allow at least one caller.")
        purposes = self._registered.setdefault(operation.name, {})
        if operation.purpose in purposes:
            raise InvalidSetting(f"{operation.name} is already registered for {operation.purpose}.")
        purposes[operation.purpose] = (operation, function)

    def answer(self, name: str, body: bytes) -> bytes:
        """The response body for one call.

        Raises:
            CallRefused: the call is rejected.
            Exception: any exception of the operation's function.
        """
        purposes = self._registered.get(name)
        if purposes is None:
            raise CallRefused(HTTPStatus.NOT_FOUND, "not-found", "The service does not provide this read operation")
        try:
            request = decode_request(body)
        except ContractError as error:
            raise CallRefused(HTTPStatus.BAD_REQUEST, "invalid-request", str(error)) from None
        if request.purpose not in purposes:
            raise CallRefused(
                HTTPStatus.FORBIDDEN, "forbidden", "The read operation does not support the stated purpose"
            )
        operation, function = purposes[request.purpose]
        arguments, caller = self._checked(operation, request)
        answers = function(caller, arguments)
        if len(answers) != len(arguments):
            raise RuntimeError(f"{name} returned {len(answers)} results for {len(arguments)} items")
        return encode_response([one if isinstance(one, bytes) else one.canonical() for one in answers])

    def _checked(self, operation: ReadOperation[Any, Any], request: ReadRequest) -> tuple[list[Any], Caller]:
        """Authenticate a call, and return its arguments and caller."""
        try:
            claims = self._verifier.verify(request.token)
        except InvalidToken as error:
            raise CallRefused(HTTPStatus.UNAUTHORIZED, "unauthenticated", str(error)) from None
        bound = call_bindings(operation.name, request.items)
        try:
            claims.require(audience=self.owner, scope=SCOPE, purpose=operation.purpose, bindings=bound)
        except InvalidToken as error:
            raise CallRefused(HTTPStatus.FORBIDDEN, "forbidden", str(error)) from None
        if claims.workload not in operation.callers:
            reason = "The workload is not allowed to call this read operation"
            raise CallRefused(HTTPStatus.FORBIDDEN, "forbidden", reason)
        try:
            return [operation.arguments.decode(one) for one in request.items], Caller(claims.workload)
        except ContractError as error:
            raise CallRefused(HTTPStatus.BAD_REQUEST, "invalid-request", str(error)) from None
