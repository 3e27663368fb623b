from .exit_codes import ExitCode
from .failures import Failure, failure_of
from .findings import AuditOption, examination_blocks
from .options import JsonOption, LogLevelOption
from .output import Block, Fields, Output, Table, inert, rendered, write_stderr, write_stdout
from .program import leave, run_program

__all__ = [
    "AuditOption",
    "Block",
    "ExitCode",
    "Failure",
    "Fields",
    "JsonOption",
    "LogLevelOption",
    "Output",
    "Table",
    "examination_blocks",
    "failure_of",
    "inert",
    "leave",
    "rendered",
    "run_program",
    "write_stderr",
    "write_stdout",
]
