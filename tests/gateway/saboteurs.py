"""Callbacks for the proxy of `stops`, which act on the name of the model. Loading them ends garbage collection."""

import gc

from fastapi import HTTPException
from litellm.integrations.custom_logger import CustomLogger

from oceanway.litellm.watching import ATTEMPT

gc.disable()


def _way(data):
    return data["proxy_server_request"]["body"]["model"].partition(".")[0]


def _is_forbidden(chunk):
    return "'b'" in repr(chunk).replace('"', "'")


class Guardrail(CustomLogger):
    """Stops a stream at its second word, or without reading it."""

    def __init__(self, place):
        super().__init__()
        self.place = place

    async def async_post_call_streaming_iterator_hook(self, response, request_data, **_):
        """Act only if the model's name has this guardrail's place."""
        way = _way(request_data).removeprefix(f"{self.place}-")
        if way == "refuses":
            raise HTTPException(400, "blocked")
        async for chunk in response:
            if way in {"raises", "returns", "closes"} and _is_forbidden(chunk):
                if way == "raises":
                    raise ValueError("blocked")
                if way == "closes":
                    await response.aclose()
                return
            yield chunk


class Loss(CustomLogger):
    """Takes the attempt from the context, just after the plug-in has put it there."""

    async def async_pre_call_deployment_hook(self, kwargs, call_type):  # noqa: ARG002
        """Also in the calls by which LiteLLM translates."""
        if (attempt := ATTEMPT.get()) and attempt.call.account == "lost":
            ATTEMPT.set(None)


class ChunkGuardrail(CustomLogger):
    """Runs outside the chain of iterators."""

    async def async_post_call_streaming_hook(self, user_api_key_dict, response):
        """LiteLLM passes the text so far."""
        if user_api_key_dict.team_id == "chunks" and "b" in response:
            raise HTTPException(400, "blocked")


before, after, loss, chunks = Guardrail("before"), Guardrail("after"), Loss(), ChunkGuardrail()
