from .archive.drill import Drill
from .archive.export import Export
from .archive.reading import Archive, places_at
from .archive.storage import Folder
from .bootstrap.legacy import LegacyFields, LegacyOutbox

__all__ = ["Archive", "Drill", "Export", "Folder", "LegacyFields", "LegacyOutbox", "places_at"]
