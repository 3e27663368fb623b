from .chaos import ChaosLoop, Deadline, Fault, Incident, Steps, schedule, until
from .flights import FLIGHTS_MAX, DataMissing, open_flights
from .nats_cluster import NatsCluster, find_nats_server
from .progress import LiveProgress
from .scratch import free_port, free_ports
from .supervisor import DemoFailed, Supervisor

__all__ = [
    "FLIGHTS_MAX",
    "ChaosLoop",
    "DataMissing",
    "Deadline",
    "DemoFailed",
    "Fault",
    "Incident",
    "LiveProgress",
    "NatsCluster",
    "Steps",
    "Supervisor",
    "find_nats_server",
    "free_port",
    "free_ports",
    "open_flights",
    "schedule",
    "until",
]
