from .folded import Folded
from .observations import apply_observations
from .reading import switching_view
from .semantic_check import CheckResult, SemanticCheck

__all__ = ["CheckResult", "Folded", "SemanticCheck", "apply_observations", "switching_view"]
