from .access import Access, User
from .app import Console, Section
from .charts import Chart
from .outbox import create_console, outbox_sections
from .problems import Problem
from .serving import serve
from .visit import Visit

__all__ = [
    "Access",
    "Chart",
    "Console",
    "Problem",
    "Section",
    "User",
    "Visit",
    "create_console",
    "outbox_sections",
    "serve",
]
