from .databases import connect, database_url
from .deployment.migration import migrate
from .deployment.routes import apply_routes, apply_routes_async
from .lifecycle.logs import configure_logging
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
from .serving.receiver import Receiver
from .settings import Settings, load_settings
from .workers.consuming import Consumer
from .workers.maintenance import MaintenanceReport, maintain
from .workers.transports import Endpoint, register_transport
from .workers.worker import Worker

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
