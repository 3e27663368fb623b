from .body import read_body
from .problems import TITLES, Refusal, problem
from .receiver import create_app

__all__ = ["TITLES", "Refusal", "create_app", "problem", "read_body"]
