from .body import read_body
from .problems import TITLES, Refusal, problem, problem_response
from .receiver import create_app

__all__ = ["TITLES", "Refusal", "create_app", "problem", "problem_response", "read_body"]
