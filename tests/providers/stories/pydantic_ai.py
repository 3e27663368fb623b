"""Every way in which pydantic-ai carries usage from one run into another."""

from dataclasses import replace
from functools import partial

from openai import AsyncOpenAI
from pydantic_ai import Agent, DeferredToolRequests, RunContext, Tool
from pydantic_ai.capabilities import Hooks, ProcessHistory, RetryOnModelErrors
from pydantic_ai.conversation import ConversationTypeAdapter
from pydantic_ai.exceptions import SkipModelRequest
from pydantic_ai.messages import ModelResponse, TextPart
from pydantic_ai.models.fallback import FallbackModel
from pydantic_ai.models.openai import OpenAIResponsesModel
from pydantic_ai.providers.openai import OpenAIProvider
from pydantic_ai.usage import RunUsage, UsageLimits

from tests.providers.frameworks import clock


def _model(name="large"):
    return OpenAIResponsesModel(name, provider=OpenAIProvider(openai_client=AsyncOpenAI(max_retries=0)))


def _agent(model=None, tools=(clock,), **options):
    return Agent(model or _model(), tools=tools, **options)


def _messages(result):
    return result.new_messages()


async def _streamed(agent, *prompt, **options):
    async with agent.run_stream(*prompt, **options) as result:
        await result.get_output()
    return result


def _stored(conversation):
    return ConversationTypeAdapter.validate_json(ConversationTypeAdapter.dump_json(conversation))


async def conversation(seller):
    """It is stored between its turns, and changes its model."""
    carried = None
    for model, script in (
        ("large", ["say"]),
        ("large", ["search clock", "say"]),
        ("small", ["say"]),
        ("large", ["say"]),
    ):
        result = await seller.bill(partial(_agent(_model(model)).run, "q", conversation=carried), *script, model=model)
        carried = _stored(result.conversation)
    return "billed " * 4


async def history(seller):
    """Only the messages are carried at first, and then the usage too."""
    run = partial(_agent().run, "q")
    result = await seller.bill(run, "say")
    result = await seller.bill(partial(run, message_history=result.all_messages()), "say")
    result = await seller.bill(partial(run, message_history=result.all_messages(), usage=result.usage), "say")
    await seller.bill(partial(run, conversation=result.conversation), "clock", "say")
    return "billed " * 4


async def trimmed_history(seller):
    """A processor drops earlier turns and the run's own first rounds, also in a stream."""
    agent, carried = _agent(capabilities=[ProcessHistory(lambda messages: messages[-3:])]), None
    for run in (agent.run, agent.run, partial(_streamed, agent), partial(_streamed, agent)):
        result = await seller.bill(partial(run, "q", conversation=carried), "clock", "clock", "clock", "say")
        carried = getattr(result, "result", result).conversation
    return "billed " * 4


async def usage_alone(seller):
    """That of the second turn includes the first."""
    run = partial(seller.bill, part=lambda result: result.usage)
    result = await run(partial(_agent().run, "q"), "say")
    await run(partial(_agent().run, "q", conversation=result.conversation), "say")
    return "billed no_count"


async def shared_budget(seller):
    """Unrelated runs add to one counter."""
    run = partial(_agent().run, "q", usage=RunUsage())
    await seller.bill(run, "say")
    await seller.bill(run, "say")
    await seller.bill(run, "say", part=_messages)
    return "billed no_count billed"


async def delegation(seller):
    """With shared usage, with the remedy for that, without sharing, and with a delegate that has no call."""
    inner = _agent(_model("small"))

    async def outer(*, is_shared=True, is_metered=True, **part):
        async def delegate(context: RunContext) -> str:
            run = partial(inner.run, "q", usage=context.usage if is_shared else None)
            await (seller.bill(run, model="small", **part) if is_metered else run())
            return "a"

        await seller.bill(partial(_agent(tools=[delegate]).run, "q"), "delegate", "search say", "say", **part)

    await outer()
    await outer(part=_messages)
    await outer(is_shared=False)
    await outer(is_metered=False)
    return "no_count no_count " + "billed " * 4 + "no_count"


async def summary(seller):
    """A history processor asks another model, on the run's usage."""

    async def summarize(context: RunContext, messages):
        await _agent(_model("small")).run("q", usage=context.usage)
        return messages

    await seller.bill(partial(_agent(capabilities=[ProcessHistory(summarize)]).run, "q"), "say", "say")
    return "no_count"


async def approvals(seller):
    """The run pauses twice."""
    agent = _agent(tools=[Tool(clock, requires_approval=True)], output_type=[str, DeferredToolRequests])
    result = await seller.bill(partial(agent.run, "q"), "clock")
    for answer in ("search clock", "say"):
        options = {"deferred_tool_results": result.output.build_results(approve_all=True)}
        result = await seller.bill(partial(agent.run, conversation=_stored(result.conversation), **options), answer)
    return "billed " * 3


async def cache(seller):
    """A hook replays a response, or makes one up."""
    first = await seller.bill(partial(_agent().run, "q"), "say")
    for response in (replace(first.response), ModelResponse([TextPart("a")])):

        def skip(_context, _request, response=response):
            raise SkipModelRequest(response)

        await seller.bill(partial(_agent(capabilities=[Hooks(before_model_request=skip)]).run, "q"))
    return "billed free free"


def _has_searched(response: ModelResponse) -> bool:
    return len(response.parts) > 1


async def discarded_attempts(seller):
    """The same model's are billed, also with one response. Another model's answer has another price."""
    retrying = _agent(capabilities=[RetryOnModelErrors(retry_on=_has_searched)])
    falling = _agent(FallbackModel(_model(), _model("small"), fallback_on=_has_searched))
    for agent in (retrying, falling):
        await seller.bill(partial(agent.run, "q"), "search say", "say")
        await seller.bill(partial(agent.run, "q"), "search say", "say", part=lambda result: result.response)
    await seller.bill(partial(_agent(FallbackModel(_model(), _model("small"))).run, "q"), "fail", "say")
    return "billed billed no_count no_count no_count"


async def exceptions(seller):
    """A limit, a tool's error, the provider's error, a lost answer, and a stream that is not read."""

    def broken() -> str:
        raise ValueError

    run = partial(_agent(tools=[clock, broken]).run, "q")
    await seller.bill(partial(run, usage_limits=UsageLimits(request_limit=2)), "clock", "clock")
    for script in (["broken"], ["clock", "fail"], ["lose"]):
        await seller.bill(run, *script)
    first = await seller.bill(run, "say")

    async def unread():
        async with _agent().run_stream("q", conversation=first.conversation) as result:
            await result.cancel()
        return result

    await seller.bill(unread, "say")
    return "unanswered " * 4 + "billed no_count"


STORIES = [
    *(conversation, history, trimmed_history, usage_alone, shared_budget, delegation, summary),
    *(approvals, cache, discarded_attempts, exceptions),
]
