from .access import Access, User
from .app import Console, Section
from .charts import Chart
from .command import ActionsOption, AllowHostOption, HostOption, PayloadsOption, PortOption, PrefixOption, require_extra
from .outbox import create_console, outbox_sections
from .problems import Problem
from .serving import serve, serving_in_background
from .visit import Visit

__all__ = [
    "Access",
    "ActionsOption",
    "AllowHostOption",
    "Chart",
    "Console",
    "HostOption",
    "PayloadsOption",
    "PortOption",
    "PrefixOption",
    "Problem",
    "Section",
    "User",
    "Visit",
    "create_console",
    "outbox_sections",
    "require_extra",
    "serve",
    "serving_in_background",
]
