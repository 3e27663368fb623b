from .completeness import prove
from .cutover import Cutover, CutoverSettings, finish_if_followed
from .feed import Feed
from .folded import Folded
from .observations import apply_observations
from .reading import switching_view
from .rebuild import Rebuild, RebuildReport, RebuildSettings
from .semantic_check import CheckResult, SemanticCheck

__all__ = [
    "CheckResult",
    "Cutover",
    "CutoverSettings",
    "Feed",
    "Folded",
    "Rebuild",
    "RebuildReport",
    "RebuildSettings",
    "SemanticCheck",
    "apply_observations",
    "finish_if_followed",
    "prove",
    "switching_view",
]
