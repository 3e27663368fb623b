from .audit import audit_findings
from .databases import connect, database_url
from .deploy import apply_routes, apply_routes_async, migrate
from .logs import configure_logging
from .maintenance import MaintenanceReport, maintain
from .operator import DeliveryDetails, EventDetails, Operator, Page, Status
from .redelivery import Redelivery, RedeliveryJob, RedeliveryOptions, RedeliveryPreview, Selection
from .serving import Receiver
from .settings import Settings, load_settings
from .worker import Worker

__all__ = [
    "DeliveryDetails",
    "EventDetails",
    "MaintenanceReport",
    "Operator",
    "Page",
    "Receiver",
    "Redelivery",
    "RedeliveryJob",
    "RedeliveryOptions",
    "RedeliveryPreview",
    "Selection",
    "Settings",
    "Status",
    "Worker",
    "apply_routes",
    "apply_routes_async",
    "audit_findings",
    "configure_logging",
    "connect",
    "database_url",
    "load_settings",
    "maintain",
    "migrate",
]
