from .archive.drill import Drill
from .archive.export import Export
from .archive.places import Folder, open_place
from .archive.reading import Archive, places_at
from .bootstrap.legacy import LegacyFields, LegacyOutbox
from .producers import Producers

__all__ = [
    "Archive",
    "Drill",
    "Export",
    "Folder",
    "LegacyFields",
    "LegacyOutbox",
    "Producers",
    "open_place",
    "places_at",
]
