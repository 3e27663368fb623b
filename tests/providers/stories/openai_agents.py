"""Every way in which openai-agents carries usage from one run into another."""

from contextlib import suppress
from functools import partial

from agents import (
    Agent,
    MaxTurnsExceeded,
    OpenAIResponsesModel,
    RunContextWrapper,
    Runner,
    RunState,
    SQLiteSession,
    function_tool,
)
from openai import AsyncOpenAI

from packages.oceanway.tests.kit.recipes import metered_model
from tests.providers.frameworks import clock
from tests.providers.logged import SCRIPT


def _agent(name="a", model="large", tools=(), **options):
    if isinstance(model, str):
        model = OpenAIResponsesModel(model, AsyncOpenAI(max_retries=0))
    return Agent(name, model=model, tools=[function_tool(clock), *tools], **options)


def _pay():
    return function_tool(clock, name_override="pay", needs_approval=True)


async def _streamed(*arguments, **options):
    result = Runner.run_streamed(*arguments, **options)
    async for _ in result.stream_events():
        pass
    return result


async def _approved(agent, result, **options):
    """The stored state, in which the first pending call is approved."""
    state = await RunState.from_string(agent, result.to_state().to_string())
    state.approve(state.get_interruptions()[0], **options)
    return state


async def conversation(seller):
    """By a session, and by the list of items."""
    agent, session = _agent(), SQLiteSession("s")
    for run in (Runner.run, _streamed, Runner.run):
        result = await seller.bill(partial(run, agent, "q", session=session), "search clock", "say")
    session.close()
    await seller.bill(partial(Runner.run, agent, result.to_input_list()), "say")
    return "billed " * 4


async def shared_context(seller):
    """Unrelated runs add to one counter."""
    run = partial(Runner.run, _agent(), "q", context=RunContextWrapper(None))
    await seller.bill(run, "say")
    await seller.bill(run, "say")
    await seller.bill(run, "search clock", "say", part=lambda result: result.raw_responses)
    await seller.bill(run, "say", part=lambda result: result.context_wrapper.usage)
    return "billed no_count billed no_count"


async def approvals(seller):
    """Two calls are approved one by one, a third is rejected, and a standing approval does not pause the run again."""
    agent = _agent(tools=[_pay()])
    for run, session in ((Runner.run, None), (_streamed, None), (Runner.run, SQLiteSession("s"))):
        run = partial(run, agent, session=session)  # noqa: PLW2901
        result = await seller.bill(partial(run, "q"), "clock", "search pay pay")
        result = await seller.bill(partial(run, await _approved(agent, result)))
        result = await seller.bill(partial(run, await _approved(agent, result)), "clock", "pay")
        state = result.to_state()
        state.reject(result.interruptions[0])
        result = await seller.bill(partial(run, state), "pay")
        await seller.bill(partial(run, await _approved(agent, result, always_approve=True)), "search pay", "say")
    session.close()
    return "billed free billed billed billed " * 3


async def handoffs(seller):
    """To the same model, to another one, and to another one that then pauses."""
    for model in ("large", "small"):
        agent = _agent(handoffs=[_agent("b", model, [_pay()])])
        await seller.bill(partial(Runner.run, agent, "q"), "transfer_to_b", "say")
    result = await seller.bill(partial(_streamed, agent, "q"), "transfer_to_b", "pay")
    await seller.bill(partial(Runner.run, agent, await _approved(agent, result)), "say", model="small")
    return "billed no_count no_count billed"


async def agent_as_tool(seller):
    """The result has the inner agent's tokens, but neither its model nor its searches."""
    agent = _agent(tools=[_agent("b", "small").as_tool("ask", "Asks.")])
    await seller.bill(partial(Runner.run, agent, "q"), "ask", "search say", "say")
    return "no_count"


async def cancelled_stream(seller):
    """A run that resumes it would not show where it stopped."""

    async def run():
        result = Runner.run_streamed(_agent(), "q")
        async for event in result.stream_events():
            if event.type == "raw_response_event":
                result.cancel("after_turn")
        return result

    await seller.bill(run, "clock")
    return "no_count"


async def exceptions(seller):
    """A limit, the provider's error and a lost answer. The error of a limit has the responses, also after a pause."""
    agent = _agent(tools=[_pay()])
    run = partial(Runner.run, agent, max_turns=2)
    for script in (["clock", "clock"], ["clock", "fail"], ["lose"]):
        await seller.bill(partial(run, "q"), *script)
    paused = await seller.bill(partial(run, "q"), "pay")

    async def caught():
        try:
            await run(await _approved(agent, paused))
        except MaxTurnsExceeded as error:
            return error.run_data

    await seller.bill(caught, "clock")
    return "unanswered " * 3 + "billed billed"


async def the_manuals_model(seller):
    """It bills an agent as a tool, a handoff, an approval and the rounds before a limit."""
    large, small = (metered_model()(name, seller, seller.account) for name in ("large", "small"))
    tools, handoffs = [_agent("c", small).as_tool("ask", "Asks.")], [_agent("b", small, [_pay()])]
    agent = _agent(model=large, tools=tools, handoffs=handoffs)
    SCRIPT.extend(["ask", "search say", "transfer_to_b", "pay", "clock"])
    paused = await Runner.run(agent, "q", max_turns=4)
    with suppress(MaxTurnsExceeded):
        await Runner.run(agent, await _approved(agent, paused))
    return "billed " * 5


STORIES = [
    *(conversation, shared_context, approvals, handoffs, agent_as_tool, cancelled_stream, exceptions),
    the_manuals_model,
]
