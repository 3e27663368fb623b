from .settings import DestinationSettings, DispatcherSettings

__all__ = ["DestinationSettings", "DispatcherSettings"]
