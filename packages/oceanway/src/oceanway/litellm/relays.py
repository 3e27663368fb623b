# ruff: noqa: ANN401 - LiteLLM's types are not available
"""Reads every stream to its end, even if the caller hangs up, because the provider's count comes last."""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterable, Callable
from contextlib import aclosing, suppress
from typing import Any, Final, Self
from weakref import WeakValueDictionary

import anyio

from oceanway.litellm.attempts import Request

DRAIN_SECONDS_MAX: Final = 600
_END: Final = object()


class Relay:
    """Stands in for a provider's stream. A generator would not do: a guardrail leaves it to the garbage collector."""

    def __init__(self, stream: AsyncIterable[object], request: Request, end: Callable[[], None]) -> None:
        self._stream, self._chunks = stream, aiter(stream)
        self._request, self._end = request, end
        self._reading: asyncio.Task[object] | None = None
        self._draining: asyncio.Task[None] | None = None
        request.is_streaming = True

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> object:
        if self._draining:
            raise StopAsyncIteration
        reading = self._reading = self._reading or asyncio.create_task(self._read())
        await asyncio.wait([reading])  # after a hang-up, `shield` would log the provider's error
        chunk = reading.result()
        if chunk is _END:
            raise StopAsyncIteration
        self._reading = None
        return chunk

    async def aclose(self) -> None:
        """Keep a guardrail from closing the provider's stream."""
        self.drain()

    def drain(self) -> asyncio.Task[None]:
        """Stop relaying, and return the task that reads the rest."""
        self._draining = self._draining or asyncio.create_task(self._read_rest())
        return self._draining

    async def _read(self) -> object:
        chunk = _END
        try:
            chunk = await anext(self._chunks, _END)
        except asyncio.CancelledError:
            self._request.is_abandoned = True
            raise
        finally:
            if chunk is _END:
                self._end()
        if chunk is not _END and self._request.attempts:
            self._request.attempts[-1].see(chunk, is_relayed=not self._draining)
        return chunk

    async def _read_rest(self) -> None:
        with suppress(Exception):
            async with asyncio.timeout(DRAIN_SECONDS_MAX):
                chunk = await (self._reading or self._read())
                while chunk is not _END:
                    chunk = await self._read()
        self._end()


def install(proxy: Any, relay_of: Callable[[Any, Any], Relay | None]) -> None:
    """Put the relay before all callbacks, whatever their order, and let it finish before LiteLLM closes the stream."""
    hooks, processing = proxy.ProxyLogging, proxy.ProxyBaseLLMRequestProcessing
    run_hooks, clean_up = hooks.async_post_call_streaming_iterator_hook, processing.finalize_streaming_generator_cleanup
    relays = WeakValueDictionary[int, Relay]()

    async def relay_to_hooks(self: Any, response: Any, **options: Any) -> AsyncGenerator[object]:
        if relay := relay_of(response, options["request_data"]):
            relays[id(response)] = relay
        async with aclosing(run_hooks(self, response=relay or response, **options)) as chunks:
            try:
                async for chunk in chunks:
                    yield chunk
            finally:  # the clean-up of a polled response waits for the garbage collector
                if relay:
                    relay.drain()

    async def drain_and_clean_up(options: dict[str, Any]) -> None:
        if relay := relays.get(id(options["response"])):
            await asyncio.wait([relay.drain()])
        await clean_up(**options)

    async def finalize(**options: Any) -> None:
        with anyio.CancelScope(shield=True):  # at a hang-up, Starlette cancels a scope and LiteLLM a task
            await asyncio.shield(drain_and_clean_up(options))

    hooks.async_post_call_streaming_iterator_hook = relay_to_hooks
    processing.finalize_streaming_generator_cleanup = staticmethod(finalize)
