"""The console names the tasks of `django.tasks`."""

import seapost
from seapost.console import Access, create_console
from seapost.django._task_events import call_of, queue_event
from tests.kit.console import TOKEN, client


async def test_a_task_is_named_without_the_permission_for_its_arguments(database):
    """In both lists, and on its own page."""
    application = seapost.Application("tasks")
    application.route(queue_event("default"), "tasks-default")
    database.route(application)
    with database.connect() as connection:
        event_id = seapost.append(connection, call_of("default", "shop.tasks:send", ["ada@example.com"], {}))
    browser = client(create_console(database.dsn, access=Access(token=TOKEN)))
    for page in ("/deliveries", "/events", f"/events/{event_id}"):
        text = (await browser.get(page)).text
        assert (">shop.tasks.send<" in text, "ada@example.com" in text) == (True, False), page
