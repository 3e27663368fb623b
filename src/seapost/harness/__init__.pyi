from .chaos import KILL, ChaosLoop, Deadline, Fault, Incident, Steps, schedule, until
from .flights import FLIGHTS_MAX, DataMissing, open_flights
from .forking import ForkedProcess
from .nats_cluster import NatsCluster, find_nats_server
from .percentiles import percentile
from .progress import LiveProgress
from .scratch import free_port, free_ports, scratch_database, scratch_folder, scratch_server
from .supervisor import DemoFailed, Member, Supervisor, inherited_environment, last_lines

__all__ = [
    "FLIGHTS_MAX",
    "KILL",
    "ChaosLoop",
    "DataMissing",
    "Deadline",
    "DemoFailed",
    "Fault",
    "ForkedProcess",
    "Incident",
    "LiveProgress",
    "Member",
    "NatsCluster",
    "Steps",
    "Supervisor",
    "find_nats_server",
    "free_port",
    "free_ports",
    "inherited_environment",
    "last_lines",
    "open_flights",
    "percentile",
    "schedule",
    "scratch_database",
    "scratch_folder",
    "scratch_server",
    "until",
]
