"""Every way in which LangChain returns the usage of an earlier call."""

from functools import partial

from langchain_core.caches import InMemoryCache
from langchain_core.callbacks import get_usage_metadata_callback
from langchain_core.messages import HumanMessage
from langchain_core.output_parsers import JsonOutputParser
from langchain_openai import ChatOpenAI


def _model(**options):
    return ChatOpenAI(model="large", use_responses_api=True, max_retries=0, **options)


async def conversation(seller):
    """Each new message is billed. The list of all of them, which is a graph's state, has the earlier turns."""
    messages = []

    async def turn():
        messages.append(HumanMessage("q"))
        messages.append(await _model().ainvoke(messages))
        return messages

    for answer in ("say", "search say"):
        await seller.bill(turn, answer, part=lambda state: state[-1])
    await seller.bill(turn, "say")
    return "billed billed no_count"


async def cache(seller):
    """Its searches are free too, and so is the message's usage alone."""
    ask = partial(_model(cache=InMemoryCache()).ainvoke, "q")
    await seller.bill(ask, "search say")
    await seller.bill(ask)
    await seller.bill(ask)
    await seller.bill(ask, part=lambda message: message.usage_metadata)
    await seller.bill(ask, part=lambda message: message.model_dump())
    return "billed " + "free " * 4


async def sum_with_a_cached_answer(seller):
    """A callback adds the counts of a served answer and a cached one."""
    model = _model(cache=InMemoryCache())

    async def ask(*prompts):
        with get_usage_metadata_callback() as callback:
            for prompt in prompts:
                await model.ainvoke(prompt)
        return callback.usage_metadata["large"]

    await seller.bill(partial(ask, "a", "b"), "say", "say")
    await seller.bill(partial(ask, "c", "a"), "say")
    await seller.bill(partial(ask, "a", "d"), "say")
    return "billed no_count no_count"


async def stream(seller):
    """A stream does not use the cache."""
    model = _model(cache=InMemoryCache())

    async def chunks():
        return [one async for one in model.astream("q")]

    await seller.bill(partial(model.ainvoke, "q"), "say")
    await seller.bill(chunks, "search say")
    return "billed billed"


async def exceptions(seller):
    """A parser's error after the answer, and a lost answer."""
    await seller.bill(partial((_model() | JsonOutputParser()).ainvoke, "q"), "say")
    await seller.bill(partial(_model().ainvoke, "q"), "lose")
    return "unanswered unanswered"


STORIES = [conversation, cache, sum_with_a_cached_answer, stream, exceptions]
