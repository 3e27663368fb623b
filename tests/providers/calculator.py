"""Imports LiteLLM's price file without options, and compares amounts with LiteLLM's own calculator."""

import json
import math
import sys
from collections import Counter
from datetime import UTC, datetime
from importlib.resources import files

import litellm

from oceanway.imports.prices import plan
from tests.providers.billing import amount

PROVIDERS = {"openai", "anthropic", "gemini", "vertex_ai-language-models", "vertex_ai-anthropic_models", "azure", "xai"}
PROVIDERS |= {"bedrock_converse", "mistral", "groq", "deepseek", "cohere_chat"}
"""For some others, such as Fireworks, Perplexity and Together, the calculator departs from its file."""
SHADOWED = {"gemini-exp-1206"}
"""The calculator prices these by another entry, which has the provider as a prefix."""
IMPORTED_SHARE_MIN = 0.95


def _usage(prompt=1000, **details):
    return {"prompt_tokens": prompt, "completion_tokens": 500, "total_tokens": prompt + 500} | details


def _cases(entry):
    """The name, usage and service tier of each call that the entry has prices for."""
    yield "plain", _usage(), None
    yield "long", _usage(300_000), None
    yield "reasoning", _usage(completion_tokens_details={"reasoning_tokens": 200}), None
    if "cache_read_input_token_cost" in entry:
        yield "cached", _usage(prompt_tokens_details={"cached_tokens": 400}), None
    for tier in ("flex", "priority"):
        if f"input_cost_per_token_{tier}" in entry:
            yield tier, _usage(), tier
    if "search_context_cost_per_query" in entry:
        if entry["litellm_provider"] in {"gemini", "vertex_ai-language-models"}:
            yield "searches", _usage(prompt_tokens_details={"web_search_requests": 3}), None
        elif entry["litellm_provider"] == "anthropic":
            yield "searches", _usage(server_tool_use={"web_search_requests": 3}), None
    if "google_maps_grounding_cost_per_query" in entry:
        yield "maps", _usage(prompt_tokens_details={"google_maps_grounding_requests": 3}), None


def _expected(name, entry, usage, tier):
    response = litellm.ModelResponse(model=name, usage=litellm.Usage(**usage))
    provider = entry["litellm_provider"].partition("-")[0].replace("bedrock_converse", "bedrock")
    return response, litellm.completion_cost(response, model=name, custom_llm_provider=provider, service_tier=tier)


def check():
    """Yield a description of each wrong result."""
    content = (files("litellm") / "model_prices_and_context_window_backup.json").read_bytes()
    entries = {
        name: entry
        for name, entry in json.loads(content).items()
        if entry.get("mode") in {"chat", "responses"} and entry.get("litellm_provider") in PROVIDERS
    }
    now = datetime.now(UTC)
    changes = plan(content, [], effective_at=now).changes
    books = {new.name: new.prices for new, *_ in changes if new.name in entries and new.effective_at == now}
    results = Counter()
    for name, prices in books.items():
        if "input_tokens" not in prices or name in SHADOWED:
            continue
        for case, usage, tier in _cases(entries[name]):
            response, right = _expected(name, entries[name], usage, tier)
            found = amount({"usage": response.usage, "service_tier": tier}, prices)
            is_equal = found is not None and math.isclose(found, right, rel_tol=1e-9)
            results["equal" if is_equal else "refused" if found is None else "different"] += 1
            if not is_equal and (found is not None or tier is None):  # the file prices some tiers only in part
                yield f"{name}, {case}: {found} instead of {right}"
    openai = [name in books for name, entry in entries.items() if entry["litellm_provider"] == "openai"]
    if sum(openai) < IMPORTED_SHARE_MIN * len(openai):
        yield f"only {sum(openai)} of OpenAI's {len(openai)} chat models are imported"
    totals = ", ".join(f"{count} {result}" for result, count in results.most_common())
    sys.stdout.write(f"LiteLLM: {len(books)} of {len(entries)} chat models imported, ")
    sys.stdout.write(f"{sum(openai)} of OpenAI's {len(openai)}; amounts: {totals}\n")
