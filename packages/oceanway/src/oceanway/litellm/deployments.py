"""Names a deployment's price book, and tells its model from another one."""

import os
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from oceanway.usage.providers.counts import SEARCHES
from oceanway.usage.providers.members import member

_VERSION: Final = re.compile(r"([-@]\d{4}-?\d\d-?\d\d|-\d{3,4}|-v\d+:\d+|:.*)+$")
_PATH: Final = re.compile(
    r"((converse|converse_like|invoke|responses|chat_completions|o_series|gpt5_series)/)*"
    r"((?P<region>[a-z]{2}(-[a-z]+)+-\d)/)?"
)
"""What can stand between a provider and its model: LiteLLM's routes to an API, and a region of AWS."""


@dataclass(frozen=True, slots=True)
class Deployment:
    """A model as the proxy's configuration describes it.

    Attributes:
        model: as in its `litellm_params`, with a wildcard filled in.
        catalog: LiteLLM's prices and limits by model.
        has_substitutes: whether the provider is given other models to fall back on.
        region: at AWS, where a model's price can depend on it.
    """

    model: str
    model_name: str | None
    info: object
    catalog: Mapping[str, object]
    has_substitutes: bool = False
    region: str | None = None

    @property
    def _names(self) -> list[str]:
        """As in LiteLLM's price file, from the most exact one."""
        base, (provider, _, rest) = member(self.info, "base_model"), self.model.partition("/")
        path = _PATH.match(rest)
        plain = rest[path.end() :] if path else rest
        region = (path and path["region"]) or self.region
        location = f"{provider if rest else 'bedrock'}/{region}"
        regional = [region and name and f"{location}/{bare(name)}" for name in (base, self.model)]
        own = [self.model, plain and f"{provider}/{plain}", rest, plain]
        return _distinct(regional[0], base, regional[1], *own, self.model_name)

    @property
    def price_books(self) -> list[str]:
        """The names that its price book can have, in order."""
        book = member(self.info, "oceanway_price_book")
        return [str(book)] if book else self._names

    @property
    def former_books(self) -> list[str]:
        """The names that releases up to 0.9.0 chose among, if those were others. They are the key of its choice."""
        names = _distinct(member(self.info, "base_model"), self.model, self.model.partition("/")[2], self.model_name)
        return [] if member(self.info, "oceanway_price_book") or names == self._names else names

    @property
    def own_tools(self) -> dict[str, int]:
        """The paid tools that every call uses. OpenAI's search models charge for one search, and do not count it."""
        names = f"{member(self.info, 'base_model')} {self.model}"
        return {SEARCHES: 1} if re.search(r"gpt-[\w.-]+-search-(preview|api)", names) else {}

    def limit(self, name: str) -> int | None:
        """A limit of the model, such as `max_output_tokens`."""
        found = (member(one, name) for one in (self.info, *map(self.catalog.get, self._names)))
        return next((one for one in found if isinstance(one, int)), None)

    def is_other(self, answered: str) -> bool:
        """Whether a response names another model. Providers resolve aliases, so another name alone proves nothing."""
        names = [str(name) for name in (member(self.info, "base_model"), self.model) if name]
        if any(_family(name).endswith(_family(answered)) for name in names):  # Bedrock's names start with a region
            return False
        own, other = self._price(*names), self._price(answered)
        return self.has_substitutes or (bool(own and other) and own != other and "latest" not in self.model)

    def _price(self, *names: str) -> tuple[object, ...] | None:
        entries = (self.catalog.get(one) for name in names for one in (name, bare(name)))
        prices = ((member(one, "input_cost_per_token"), member(one, "output_cost_per_token")) for one in entries)
        return next(filter(any, prices), None)


def _distinct(*names: object) -> list[str]:
    return list(dict.fromkeys(str(name) for name in names if name and "*" not in str(name)))


def region_of(params: object) -> str | None:
    """The region at AWS that LiteLLM sends the calls with these `litellm_params` to."""
    is_bedrock = str(member(params, "custom_llm_provider") or member(params, "model")).startswith("bedrock")
    default = is_bedrock and (os.environ.get("AWS_REGION_NAME") or os.environ.get("AWS_REGION"))
    return str(member(params, "aws_region_name") or default or "") or None


def bare(model: object) -> str:
    """A model's name without its providers, as LiteLLM passes it when it calls itself."""
    return str(model).rpartition("/")[2]


def _family(model: str) -> str:
    return _VERSION.sub("", bare(model).lower()).replace(".", "-")
