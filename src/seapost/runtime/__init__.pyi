from .consuming import Consumer
from .databases import connect, database_url
from .deploy import apply_routes, apply_routes_async
from .logs import configure_logging
from .maintenance import MaintenanceReport, maintain
from .migration import migrate
from .operator.client import Operator
from .operator.redelivery import Redelivery, RedeliveryJob, RedeliveryOptions, RedeliveryPreview, Selection
from .operator.results import (
    ActivityPoint,
    AuditRecord,
    DeliveryDetails,
    DeliveryFilter,
    DeliveryGroup,
    DeliverySummary,
    Diagnosis,
    EventDetails,
    EventFilter,
    EventHistory,
    EventPage,
    EventSummary,
    GapRecord,
    GroupPreview,
    Page,
    ProjectionRecord,
    Projections,
    PurgeRecord,
    QuarantineGroup,
    ReceiptCheck,
    RetentionStatus,
    RouteRecord,
    RouteVersion,
    Status,
    WorkerRecord,
)
from .serving import Receiver
from .settings import Settings, load_settings
from .transports import Endpoint, register_transport
from .worker import Worker

__all__ = [
    "ActivityPoint",
    "AuditRecord",
    "Consumer",
    "DeliveryDetails",
    "DeliveryFilter",
    "DeliveryGroup",
    "DeliverySummary",
    "Diagnosis",
    "Endpoint",
    "EventDetails",
    "EventFilter",
    "EventHistory",
    "EventPage",
    "EventSummary",
    "GapRecord",
    "GroupPreview",
    "MaintenanceReport",
    "Operator",
    "Page",
    "ProjectionRecord",
    "Projections",
    "PurgeRecord",
    "QuarantineGroup",
    "ReceiptCheck",
    "Receiver",
    "Redelivery",
    "RedeliveryJob",
    "RedeliveryOptions",
    "RedeliveryPreview",
    "RetentionStatus",
    "RouteRecord",
    "RouteVersion",
    "Selection",
    "Settings",
    "Status",
    "Worker",
    "WorkerRecord",
    "apply_routes",
    "apply_routes_async",
    "configure_logging",
    "connect",
    "database_url",
    "load_settings",
    "maintain",
    "migrate",
    "register_transport",
]
