"""Words advice for the framework of this process: a Django project runs every command through `manage.py`."""

import re
import sys
from typing import Final

_IN_DJANGO: Final = {
    r"`seapost migrate --app APP`": "`manage.py migrate`",
    r" \(in Django, `manage\.py migrate`\)| in Django, otherwise the application's `Worker` or `seapost dispatch`": "",
    r"Pass both versions to `seapost serve` or `seapost dispatch --app`": "Import both versions in an app's inbox.py",
    r"(`|: +)(?=seapost [a-z])": r"\1manage.py ",
}


def in_django() -> bool:
    """Whether this process has the app `seapost.django`."""
    return "seapost.django.apps" in sys.modules


def as_typed(text: str) -> str:
    """Seapost's own text, with its commands as they are typed in this project."""
    for pattern, replacement in _IN_DJANGO.items() if in_django() else ():
        text = re.sub(pattern, replacement, text)
    return text
