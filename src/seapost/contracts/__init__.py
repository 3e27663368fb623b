"""Document formats and validation: canonical JSON, digests, envelopes, delivery sets and receipts. No I/O."""

import lazy_loader

__getattr__, __dir__, __all__ = lazy_loader.attach_stub(__name__, __file__)  # pyright: ignore[reportUnknownVariableType]
