"""A provider that answers from a script, and logs what it charges. It shares no code with OceanWay's readers."""

import json
import random
from collections import deque
from itertools import count
from typing import NamedTuple, override

from tests.providers.sdks import LOST, Provider

PRICES = {
    "large": {"input_tokens": 10, "output_tokens": 100, "web_search_requests": 10_000},
    "small": {"input_tokens": 1, "output_tokens": 7, "web_search_requests": 10_000},
}
"""By model, in millionths."""


class Served(NamedTuple):
    """A line of the log."""

    model: str
    cost: int


SCRIPT = deque()
"""For each request, words: `say`, `search`, `fail`, `lose`, or the name of a tool to call."""
LOG = []
RANDOM = random.Random()
_NUMBERS = count()


class LoggingProvider(Provider):
    """OpenAI's Responses API, with random counts."""

    @override
    def do_POST(self):
        """Answer with the next line of the script."""
        request = json.loads(self.rfile.read(int(self.headers["content-length"])))
        words, model = SCRIPT.popleft().split(), request["model"]
        if "fail" in words:
            self.send_error(500)
            return
        inputs, outputs = RANDOM.randrange(500, 5000), RANDOM.randrange(10, 500)
        counts = {"input_tokens": inputs, "output_tokens": outputs, "web_search_requests": words.count("search")}
        LOG.append(Served(model, sum(PRICES[model][unit] * counts[unit] for unit in counts)))
        usage = {"input_tokens": inputs, "output_tokens": outputs, "total_tokens": inputs + outputs}
        usage |= {"input_tokens_details": {"cached_tokens": 0}, "output_tokens_details": {"reasoning_tokens": 0}}
        response = {"id": f"resp_{next(_NUMBERS)}", "object": "response", "created_at": 1, "model": model}
        response |= {"status": "completed", "output": [_item(word) for word in words], "usage": usage}
        self.send(LOST if "lose" in words else _events(response) if request.get("stream") else response)


def _item(word):
    number = next(_NUMBERS)
    item = {"id": f"item_{number}", "status": "completed"}
    if word == "say":
        content = [{"type": "output_text", "text": "a", "annotations": []}]
        return item | {"type": "message", "role": "assistant", "content": content}
    if word == "search":
        return item | {"type": "web_search_call", "action": {"type": "search", "query": "q"}}
    arguments = '{"input": "q"}' if word == "ask" else "{}"
    return item | {"type": "function_call", "call_id": f"call_{number}", "name": word, "arguments": arguments}


def _events(response):
    events = [
        {"type": "response.created", "response": response | {"status": "in_progress", "output": [], "usage": None}}
    ]
    for index, item in enumerate(response["output"]):
        position = {"output_index": index}
        events.append(position | {"type": "response.output_item.added", "item": item})
        if item["type"] == "message":
            text = {"item_id": item["id"], "content_index": 0, "delta": "a", "logprobs": []}
            events.append(position | text | {"type": "response.output_text.delta"})
        events.append(position | {"type": "response.output_item.done", "item": item})
    events.append({"type": "response.completed", "response": response})
    return [one | {"sequence_number": number} for number, one in enumerate(events)]
