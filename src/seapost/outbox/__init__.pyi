from .append import EventOptions
from .renames import Rename
from .routes import RoutePlan

__all__ = ["EventOptions", "Rename", "RoutePlan"]
