"""The base class of payloads, which use camelCase and refer to the record that they announce (AMB-41)."""

from typing import ClassVar

from pydantic import ConfigDict
from pydantic.alias_generators import to_camel

from seapost import Event


class OwnerEvent(Event, closed=True):
    """Base class of OceanWay event payloads."""

    model_config: ClassVar[ConfigDict] = ConfigDict(alias_generator=to_camel)

    def source_fact_key(self) -> str:
        """The reference of the record that this event announces."""
        raise NotImplementedError
