from .destination import Destination
from .dispatcher import Dispatcher
from .pulse import Pulse, Turn
from .settings import DestinationSettings, DispatcherSettings, pool_size

__all__ = ["Destination", "DestinationSettings", "Dispatcher", "DispatcherSettings", "Pulse", "Turn", "pool_size"]
