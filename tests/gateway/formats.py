"""Writes an answer in each provider's format: whole, and as the events of a stream. Its words are a, b, c and d."""

import json
from typing import NamedTuple
from uuid import uuid4

THOUGHT = "Let me think about that for a while."
ARGUMENTS = {"x": 1}


class Served(NamedTuple):
    """The counts of one answer, which do not overlap.

    Attributes:
        fresh: the input tokens that were neither read from the cache nor written to it.
        kept: those written to it for an hour.
        unnamed: the tokens that only the total has.
        retrieved: the tokens that Gemini's search has found.
        fetched: those from its other tools.
        option: what the request asked for, or how the provider differs from the usual.
    """

    model: str
    fresh: int
    cached: int
    output: int
    written: int = 0
    kept: int = 0
    reasoning: int = 0
    unnamed: int = 0
    searches: int = 0
    retrieved: int = 0
    fetched: int = 0
    option: str = ""


def _tool(served, body):
    """The function that the answer calls. For some models, LiteLLM turns a schema into one."""
    return "json_tool_call" if "json_tool_call" in json.dumps(body) else served.option == "tools" and "look"


def _tier(served):
    return {"service_tier": served.option} if served.option in {"flex", "fast"} else {}


def _chat_usage(served):
    prompt, output = served.fresh + served.cached + served.written, served.output + served.reasoning
    usage = {"prompt_tokens": prompt, "completion_tokens": output, "total_tokens": prompt + output + served.unnamed}
    if served.option == "flat":  # Moonshot and Together
        return usage | {"cached_tokens": served.cached}
    usage["prompt_tokens_details"] = {"cached_tokens": served.cached, "cache_write_tokens": served.written}
    usage["completion_tokens_details"] = {"reasoning_tokens": served.reasoning}
    if served.option == "estimated":  # hosts of Kimi and GLM
        usage["completion_tokens_details"] = {"reasoning_tokens": output + 7}
    if served.option == "beside":  # xAI
        usage["completion_tokens"] = served.output
    return usage | ({"server_tool_use": {"web_search_requests": served.searches}} if served.searches else {})


def chat(served, body, *, has_count):
    """OpenAI's chat completions. An `endless` stream has no finish reason."""
    head = {"id": f"chatcmpl-{uuid4()}", "created": 1, "model": served.model, "service_tier": "default"} | _tier(served)
    usage, reason = _chat_usage(served), "stop"
    counted, said = {"usage": usage} if has_count else {}, {"role": "assistant", "content": "a b c d"}
    deltas = [{"role": "assistant", "content": word} for word in "abcd"]
    if served.option == "reasoning":
        said["reasoning_content"] = THOUGHT
        deltas.insert(0, {"role": "assistant", "reasoning_content": THOUGHT})
    if name := _tool(served, body):
        call = {"id": "call_1", "type": "function", "function": {"name": name, "arguments": json.dumps(ARGUMENTS)}}
        said["tool_calls"], reason = [call], "tool_calls"
        deltas.append({"tool_calls": [call | {"index": 0}]})
    chunk = head | {"object": "chat.completion.chunk"}
    if served.model == "running":  # vLLM's continuous_usage_stats; a part of a character gives an empty delta
        deltas.insert(2, {"content": ""})
        so_far = {"prompt_tokens": usage["prompt_tokens"], "completion_tokens": 1}
        chunk |= {"usage": so_far | {"total_tokens": sum(so_far.values())}} if has_count else {}
    events = [chunk | {"choices": [{"index": 0, "delta": one}]} for one in deltas]
    if served.option != "endless":
        events.append(chunk | {"choices": [{"index": 0, "delta": {}, "finish_reason": reason}], "usage": None})
    if counted and ((body.get("stream_options") or {}).get("include_usage") or body.get("usage")):
        events.append(chunk | {"choices": []} | counted)
    choice = {"index": 0, "message": said, "finish_reason": reason}
    return head | {"object": "chat.completion", "choices": [choice]} | counted, events


def embedding(served, _body, *, has_count):
    """OpenAI's embeddings."""
    counted = {"usage": {"prompt_tokens": served.fresh, "total_tokens": served.fresh}} if has_count else {}
    data = [{"object": "embedding", "index": 0, "embedding": [0.5]}]
    return {"object": "list", "model": served.model, "data": data} | counted, []


def response(served, body, *, has_count):
    """OpenAI's Responses API, whose searches are items of the output."""
    prompt, output = served.fresh + served.cached + served.written, served.output + served.reasoning
    usage = {"input_tokens": prompt, "output_tokens": output, "total_tokens": prompt + output}
    usage["input_tokens_details"] = {"cached_tokens": served.cached, "cache_write_tokens": served.written}
    usage["output_tokens_details"] = {"reasoning_tokens": served.reasoning}
    text, done = {"type": "output_text", "text": "abcd", "annotations": []}, {"status": "completed"}
    search = {"type": "web_search_call", "action": {"type": "search", "query": "q"}} | done
    items = [search | {"id": f"ws_{n}"} for n in range(served.searches)]
    if served.option == "reasoning":
        items.append({"type": "reasoning", "id": "rs_1", "summary": [{"type": "summary_text", "text": THOUGHT}]})
    items.append({"type": "message", "id": "msg_1", "role": "assistant", "content": [text]} | done)
    if name := _tool(served, body):
        call = {"type": "function_call", "id": "fc_1", "call_id": "call_1", "name": name}
        items.append(call | {"arguments": json.dumps(ARGUMENTS)} | done)
    head = {"id": f"resp_{uuid4().hex}", "object": "response", "created_at": 1, "model": served.model} | _tier(served)
    whole = head | done | {"output": items} | ({"usage": usage} if has_count else {})
    events = [{"type": "response.created", "response": head | {"status": "in_progress", "output": []}}]
    for place, item in enumerate(items):
        words, at = "abcd" if item["type"] == "message" else "", {"output_index": place}
        delta = {"type": "response.output_text.delta", "item_id": "msg_1", "content_index": 0} | at
        events += [
            {"type": "response.output_item.added", "item": item | ({"content": []} if words else {})} | at,
            *(delta | {"delta": word} for word in words),
            {"type": "response.output_item.done", "item": item} | at,
        ]
    return whole, [*events, {"type": "response.completed", "response": whole}]


def message(served, body, *, has_count):
    """Anthropic's Messages API."""
    usage = {"input_tokens": served.fresh, "cache_read_input_tokens": served.cached, "output_tokens": served.output}
    usage = usage | _tier(served) if has_count else dict.fromkeys(usage, 0)
    last = {"output_tokens": usage["output_tokens"]}
    if has_count and served.written:
        lifetimes = {"ephemeral_5m_input_tokens": served.written, "ephemeral_1h_input_tokens": served.kept}
        usage |= {"cache_creation_input_tokens": served.written + served.kept, "cache_creation": lifetimes}
    if has_count and served.searches:
        last["server_tool_use"] = {"web_search_requests": served.searches}
    blocks = [({"type": "text", "text": "abcd"}, {"text": ""}, [{"type": "text_delta", "text": one} for one in "abcd"])]
    if served.option == "reasoning":
        deltas = [{"type": "thinking_delta", "thinking": THOUGHT}, {"type": "signature_delta", "signature": "sig"}]
        blocks.insert(0, ({"type": "thinking", "thinking": THOUGHT, "signature": "sig"}, {"thinking": ""}, deltas))
    if name := _tool(served, body):
        deltas = [{"type": "input_json_delta", "partial_json": json.dumps(ARGUMENTS)}]
        blocks.append(({"type": "tool_use", "id": "toolu_1", "name": name, "input": ARGUMENTS}, {"input": {}}, deltas))
    head = {"id": f"msg_{uuid4().hex}", "type": "message", "role": "assistant", "model": served.model}
    stop = {"stop_reason": "tool_use" if name else "end_turn"}
    events = [{"type": "message_start", "message": head | {"content": [], "usage": usage | {"output_tokens": 1}}}]
    for place, (block, empty, deltas) in enumerate(blocks):
        events += [
            {"type": "content_block_start", "index": place, "content_block": block | empty},
            *({"type": "content_block_delta", "index": place, "delta": one} for one in deltas),
            {"type": "content_block_stop", "index": place},
        ]
    whole = head | stop | {"content": [one[0] for one in blocks], "usage": usage | last}
    return whole, [*events, {"type": "message_delta", "delta": stop, "usage": last}, {"type": "message_stop"}]


def gemini(served, body, *, has_count):
    """Each chunk has a count, but only the last one counts the output.

    A `late` count follows the finish reason, which comes with the prompt's count, or `bare`. A `blocked` answer ends
    in a block reason, and an `unsafe` one in a finish reason without content.
    """
    prompt, head = served.fresh + served.cached, {"responseId": f"resp_{uuid4().hex}"}
    early = {"promptTokenCount": prompt, "cachedContentTokenCount": served.cached, "totalTokenCount": prompt}
    early |= {"trafficType": "ON_DEMAND_FLEX"} if _tier(served) else {}
    final = early | {"candidatesTokenCount": served.output, "thoughtsTokenCount": served.reasoning}
    if tools := served.retrieved + served.fetched:
        final["toolUsePromptTokenCount"] = tools
    final["totalTokenCount"] += served.output + served.reasoning + tools
    early, final = ({"usageMetadata": one if has_count else {}} for one in (early, final))
    parts = [{"text": THOUGHT, "thought": True}] * (served.option == "reasoning") + [{"text": one} for one in "abcd"]
    if name := _tool(served, body):
        parts.append({"functionCall": {"name": name, "args": ARGUMENTS}})
    queries = [f"q{n}" for n in range(served.searches)]
    stop = {"finishReason": "STOP"} | ({"groundingMetadata": {"webSearchQueries": queries}} if queries else {})

    def say(said, **rest):
        return head | {"candidates": [{"content": {"role": "model", "parts": said}} | rest]}

    refusals = {
        "blocked": {"promptFeedback": {"blockReason": "PROHIBITED_CONTENT"}},
        "unsafe": {"candidates": [{"finishReason": "SAFETY"}]},
    }
    events, last = [say([one]) | early for one in parts[:-1]], say(parts[-1:], **stop)
    if refusal := refusals.get(served.option):
        return head | refusal | final, [*events, head | refusal | final]
    endings = {"late": [last | early, head | final], "bare": [last, head | final]}
    return say(parts, **stop) | final, events + endings.get(served.option, [last | final])


def converse(served, body, *, has_count):
    """Bedrock's Converse API."""
    usage = {"inputTokens": served.fresh, "cacheReadInputTokens": served.cached, "outputTokens": served.output}
    usage["cacheWriteInputTokens"] = served.written + served.kept
    usage["totalTokens"] = sum(usage.values())
    if not has_count:
        usage = dict.fromkeys(usage, 0)
    elif served.written:
        lifetimes = ("1h", served.kept), ("5m", served.written)
        usage["cacheDetails"] = [{"ttl": ttl, "inputTokens": count} for ttl, count in lifetimes]
    blocks = [({"text": "abcd"}, None, [{"text": word} for word in "abcd"])]
    if served.option == "reasoning":
        thought = {"reasoningContent": {"reasoningText": {"text": THOUGHT, "signature": "sig"}}}
        blocks.insert(0, (thought, None, [{"reasoningContent": {"text": THOUGHT}}]))
    if name := _tool(served, body):
        call, deltas = {"toolUseId": "tooluse_1", "name": name}, [{"toolUse": {"input": json.dumps(ARGUMENTS)}}]
        blocks.append(({"toolUse": call | {"input": ARGUMENTS}}, {"toolUse": call}, deltas))
    events = [("messageStart", {"role": "assistant"})]
    for place, (_, start, deltas) in enumerate(blocks):
        at = {"contentBlockIndex": place}
        events += [("contentBlockStart", at | {"start": start})] if start else []
        events += [*(("contentBlockDelta", at | {"delta": one}) for one in deltas), ("contentBlockStop", at)]
    stop = {"stopReason": "tool_use" if name else "end_turn"}
    rest = {"usage": usage, "metrics": {"latencyMs": 5}} | ({"serviceTier": {"type": "flex"}} if _tier(served) else {})
    output = {"message": {"role": "assistant", "content": [one[0] for one in blocks]}}
    return {"output": output} | stop | rest, [*events, ("messageStop", stop), ("metadata", rest)]


def flow(_served, _body, **_):
    """Langflow sends no count and no stream, so LiteLLM makes up both."""
    return {"outputs": [{"outputs": [{"results": {"message": {"text": "abcd"}}}]}]}, []


def countable(write, served):
    """The answer without the kinds of count that the format lacks."""
    lacking = {
        chat: ("kept", "written", "reasoning") if served.option == "flat" else ("kept",),
        response: ("kept", "unnamed"),
        message: ("reasoning", "unnamed"),
        gemini: ("written", "kept", "unnamed"),
        converse: ("reasoning", "unnamed", "searches"),
    }
    tools = () if write is gemini else ("retrieved", "fetched")
    return served._replace(**dict.fromkeys((*lacking.get(write, ()), *tools), 0))


WRITERS = {  # by the end of the path
    "completions": chat,
    "embeddings": embedding,
    "responses": response,
    **dict.fromkeys(("messages", "invoke", "invoke-with-response-stream"), message),
    **dict.fromkeys(("generateContent", "streamGenerateContent"), gemini),
    **dict.fromkeys(("converse", "converse-stream"), converse),
    "flow": flow,
}
