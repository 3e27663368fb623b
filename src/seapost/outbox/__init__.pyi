from .append import EventOptions
from .routes import RoutePlan

__all__ = ["EventOptions", "RoutePlan"]
