from .exit_codes import ExitCode
from .failures import Failure, failure_of, require_extras
from .findings import AuditOption, examination_blocks
from .options import JsonOption, LogLevelOption
from .output import Block, Fields, Output, Table, inert, rendered, write_stderr, write_stdout
from .program import add_commands, leave, new_program, run_program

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
    "add_commands",
    "examination_blocks",
    "failure_of",
    "inert",
    "leave",
    "new_program",
    "rendered",
    "require_extras",
    "run_program",
    "write_stderr",
    "write_stdout",
]
