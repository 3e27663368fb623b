"""All actions in one state machine, and how a seed is played."""

from hypothesis import HealthCheck, Phase, seed, settings
from hypothesis.stateful import run_state_machine_as_test

from seapost.testing.databases import DatabaseServer
from tests.operations.cancellations import Cancellations
from tests.operations.deletion import Deletion
from tests.operations.deliveries import Deliveries
from tests.operations.endings import Endings
from tests.operations.endpoints import Endpoints
from tests.operations.projections import PLACES, Projections
from tests.operations.restores import Restores
from tests.operations.routes import Routes
from tests.operations.streams import Streams
from tests.operations.tenants import Tenants
from tests.operations.ticks import Ticks

STEPS = 12


class Operations(Cancellations, Ticks, Streams, Deliveries, Endings, Endpoints, Routes, Restores, Deletion, Tenants):
    """Later classes recover first, and earlier ones verify first."""


class ReadModels(Projections, Operations):
    """The same, with a projection."""


def play(
    server: DatabaseServer, number: int, *, steps: int = STEPS, shrink: bool = False, projection: bool = False
) -> list[str]:
    """Play the history of one seed, over HTTP if it is odd, and return it. A failure has the history as a note.

    A projection's database depends on the seed too.
    """
    models: list[Operations] = []

    @seed(number)
    def start() -> Operations:
        http, place = bool(number % 2), PLACES[number % len(PLACES)]
        models.append(ReadModels(server, http=http, place=place) if projection else Operations(server, http=http))
        return models[-1]

    chosen = settings(
        max_examples=2,  # Hypothesis always begins with the simplest example
        stateful_step_count=steps,
        phases=[Phase.generate, *[Phase.shrink] * shrink],
        database=None,
        deadline=None,
        derandomize=False,
        print_blob=False,
        report_multiple_bugs=False,
        suppress_health_check=list(HealthCheck),
    )
    try:
        run_state_machine_as_test(start, settings=chosen)
    except Exception as error:
        error.add_note("\n".join([f"seed {number}:", *models[-1].history]))
        raise
    return models[-1].history
