from .deciding import Round
from .receive import Receiving, needs_sync_pool

__all__ = ["Receiving", "Round", "needs_sync_pool"]
