from .archive.drill import Drill
from .archive.export import Export
from .archive.places import Folder, open_place
from .archive.reading import Archive, places_at
from .bootstrap.legacy import LegacyFields, LegacyOutbox

__all__ = ["Archive", "Drill", "Export", "Folder", "LegacyFields", "LegacyOutbox", "open_place", "places_at"]
