"""Finds the responses that a provider served for one run of an agent.

A run's result also carries those of earlier runs, and its usage those of the agents that share it.
"""

from collections.abc import Sequence
from itertools import accumulate
from typing import Any, Final, cast

from oceanway.contracts.errors import InvalidValue
from oceanway.usage.providers.counts import INPUT, OUTPUT
from oceanway.usage.providers.members import items, member

SEVERAL_MODELS: Final = "is that of several models; report each response to the price book of its model"
UNFINISHED: Final = "lacks the final count of a response; report your own count"


def of_pydantic_ai(result: Any, usage: object) -> list[object]:  # noqa: ANN401 - the library is not imported
    """The run's own responses, including those that a history processor has dropped.

    Raises:
        InvalidValue: the run is unfinished, fell back to another model, or has usage that no response explains.
    """
    if member(result, "is_complete") is False:
        raise InvalidValue("usage", UNFINISHED)
    run_id, history = member(result, "run_id"), responses_in(_whole_history(result))
    own = [one for one in history if run_id and member(one, "run_id") == run_id] or [
        one for one in responses_in(result.new_messages()) if not run_id or member(one, "run_id") in (None, run_id)
    ]  # a response that a cache replays keeps the ID of its first run
    own = [one for one in own if member(one, "model_name") or tokens(usages_of([one]))]  # else a hook made it up
    if any(map(has_fallen_back, own)):
        raise InvalidValue("usage", SEVERAL_MODELS)
    carried = accumulate(tokens(usages_of([one])) for one in reversed(history))  # it can begin at any earlier turn
    if tokens([usage]) not in (tokens(usages_of(own)), *carried):
        raise _unexplained(usage, usages_of(own), "new_messages()")
    return own


def _whole_history(result: Any) -> Sequence[object]:  # noqa: ANN401 - as above
    try:
        settled = member(result, "result") or result
    except RuntimeError:  # a stream that was cancelled or rejected
        settled = result
    return items(member(settled, "conversation"), "messages") or result.all_messages()


def responses_in(messages: Sequence[object]) -> list[object]:
    """The responses among pydantic-ai's messages."""
    return [one for one in messages if member(one, "kind") == "response"]


def usages_of(responses: Sequence[object]) -> list[object]:
    """The usage of each response, after that of the attempts which were served for it and discarded."""
    served = [one for response in responses for one in (*items(response, "failed_attempts"), response)]
    return [usage for one in served if (usage := member(one, "usage")) is not None]


def has_fallen_back(response: object) -> bool:
    """Whether pydantic-ai asked another model first. An attempt has the configured name, as `model_id` does."""
    names = member(response, "model_name"), str(member(response, "model_id")).partition(":")[2]
    attempts = items(response, "failed_attempts")
    return any(member(one, "kind") != "retry" and member(one, "model_name") not in names for one in attempts)


def tokens(usages: Sequence[object]) -> int:
    """The input and output tokens together."""
    return sum(cast("int", member(one, name) or 0) for one in usages for name in (INPUT, OUTPUT))


def of_openai_agents(result: object) -> Sequence[object]:
    """The responses since the run was last resumed.

    Raises:
        InvalidValue: the run is unfinished, used several models, or has usage that no response explains.
    """
    is_paused = member(result, "interruptions") or member(result, "checkpoint_reason")
    if member(result, "is_complete") is not None and member(result, "final_output") is None and not is_paused:
        # It can lack a response, and a run that resumes it does not show where it stopped.
        raise InvalidValue("usage", "is that of a stream that is running or was stopped; report its new raw_responses")
    responses, usage = items(result, "raw_responses"), member(member(result, "context_wrapper"), "usage")
    own = responses[_resumed_at(result, responses) :]
    if tokens([usage]) != tokens(usages_of(responses)):
        raise _unexplained(usage, usages_of(own), "new raw_responses")
    outputs = {_item_id(one) for response in own for one in items(response, "output")}
    agents = [member(one, "agent") for one in items(result, "new_items") if _raw_id(one) in outputs]
    if len({_model(one) for one in agents if one is not None}) > 1:
        raise InvalidValue("usage", SEVERAL_MODELS)
    return own


def _resumed_at(result: object, responses: Sequence[object]) -> int:
    """How many responses precede the last pause that has ended, for an approval or at a model's checkpoint."""
    asked = {_raw_id(one) for one in items(result, "new_items") if member(one, "type") == "tool_approval_item"}
    decided = asked - {_raw_id(one) for one in items(result, "interruptions")}
    count = 0
    for number, response in enumerate(responses, start=1):
        calls = decided & {_item_id(one) for one in items(response, "output")}
        if calls or (member(response, "checkpoint_reason") and number < len(responses)):
            count, decided = number, decided - calls
    return count


def _raw_id(run_item: object) -> object:
    return _item_id(member(run_item, "raw_item"))


def _item_id(output: object) -> object:
    return member(output, "call_id", "id")


def _model(agent: object) -> object:
    """The name of an agent's model, or else its identity. A response names no model."""
    model = member(agent, "model")
    return model if isinstance(model, str | None) else member(model, "model") or id(model)


def _unexplained(usage: object, own: Sequence[object], remedy: str) -> InvalidValue:
    inputs, outputs = (sum(cast("int", member(one, name) or 0) for one in own) for name in (INPUT, OUTPUT))
    return InvalidValue(
        "usage",
        f"has {member(usage, INPUT)} input and {member(usage, OUTPUT)} output tokens, of which the run's own responses "
        f"explain {inputs} and {outputs}; meter each agent that shares it, and report the result's {remedy}",
    )
