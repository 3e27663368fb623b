"""Numbers and times as spreadsheets write them. An invalid value raises `ValueError`; nothing is guessed."""

import re
from contextlib import suppress
from datetime import UTC, date, datetime, time, timedelta, tzinfo
from decimal import Decimal
from typing import Final

from oceanway.imports.options import DateOrder, DecimalMark

CELL_LENGTH_MAX: Final = 200
TOTALS: Final = re.compile(r"((grand |sub-?)?totals?|sum):?", re.IGNORECASE)
SUBTOTALS: Final = re.compile(rf"(.{{1,200}} )?{TOTALS.pattern}|totals?:? .{{1,200}}", re.IGNORECASE)
_ROUNDED_ID: Final = re.compile(r"\d([.,]\d+)?E\+\d+")
_NUMBERS: Final = {
    DecimalMark.POINT: re.compile(r"(?P<whole>[+-]?(\d*|[1-9]\d{0,2}(,\d\d)*([, '’]\d{3})+))(\.(?P<part>\d*))?"),
    DecimalMark.COMMA: re.compile(r"(?P<whole>[+-]?(\d*|[1-9]\d{0,2}([. '’]\d{3})+))(,(?P<part>\d*))?"),
}
_CLOCK: Final = re.compile(
    r"(?:T|,? (?:AT )?)(?P<hour>\d\d?)(?P<rest>:\d\d(:\d\d([.,]\d+)?)?) ?(?P<half>[AP]M)?"
    r" ?(?P<utc>Z|UTC|GMT)?(?P<offset>[+-]\d\d(:?\d\d)?)?$"
)
_YEAR_LAST: Final = re.compile(r"(\d\d?)[-/.] ?(\d\d?)[-/.] ?(\d{4}|\d\d)\b")
_DAYS: Final = ("%Y %m %d", "%d %b %Y", "%d %B %Y", "%b %d %Y", "%B %d %Y", "%d %b %y", "%a %d %b %Y", "%A %B %d %Y")
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_MONTHS: Final = 12
_NOON: Final = 12


class Ambiguous(Exception):
    """The value has two readings. The message names the option that decides."""


def identifier(text: str) -> str:
    """The ID of a row, unless it has lost digits."""
    if _ROUNDED_ID.fullmatch(text):
        raise ValueError("was rounded by a spreadsheet")
    return text


def number(text: str, mark: DecimalMark | None) -> str:
    """The number without grouping and with a decimal point."""
    if text.isdigit():
        return text
    mantissa, letter, exponent = " ".join(text.lower().split()).partition("e")
    if letter and mark is None:
        return text.replace(",", ".")
    readings = {
        re.sub(r"[,. '’]", "", match["whole"]) + "." + (match["part"] or "") + letter + exponent
        for candidate, pattern in _NUMBERS.items()
        if mark in {None, candidate} and (match := pattern.fullmatch(mantissa))
    }
    if len(readings) > 1:
        raise Ambiguous("has either a decimal mark or a thousands separator; pass --decimal point or --decimal comma")
    if not readings:
        raise ValueError("must be a number")
    return readings.pop()


def decimal_mark(text: str) -> DecimalMark | None:
    """The mark that this number proves, if any: 1,025,000 and 0.5 both prove the point."""
    if text.isdigit() or len(text) > CELL_LENGTH_MAX:
        return None
    marks = [mark for mark, pattern in _NUMBERS.items() if pattern.fullmatch(text)]
    return marks[0] if len(marks) == 1 else None


def date_order(text: str) -> DateOrder | None:
    """The order that this date proves, if any."""
    match = _YEAR_LAST.match(text)
    if match is None or (int(match[1]) > _MONTHS) == (int(match[2]) > _MONTHS):
        return None
    return DateOrder.DMY if int(match[1]) > _MONTHS else DateOrder.MDY


def instant(text: str, order: DateOrder | None, zone: tzinfo) -> datetime:
    """A date, a date and time, or Unix time in seconds or milliseconds; in UTC."""
    if text[4:5] == "-":
        try:
            found = datetime.fromisoformat(text)
            return (found if found.tzinfo else found.replace(tzinfo=zone)).astimezone(UTC)
        except ValueError, OverflowError:
            pass
    if match := re.fullmatch(r"\d{10}(?P<milliseconds>\d{3})?(\.\d+)?", text):
        return _EPOCH + timedelta(microseconds=int(Decimal(text).scaleb(3 if match["milliseconds"] else 6)))
    if re.fullmatch(r"\d{5}([.,]\d+)?", text):
        raise Ambiguous("looks like a spreadsheet's day number; format the column as a date and save the file again")
    try:
        found = _datetime(" ".join(text.upper().split()), order)
        return found.replace(tzinfo=found.tzinfo or zone).astimezone(UTC)
    except ValueError, OverflowError:
        raise ValueError("must be a date or time, such as 2026-01-31 14:30:00") from None


def is_day(text: str) -> bool:
    """Whether a text that `instant` reads is a date without a time of day."""
    return not re.search(r":|\dT\d|\d{10}", text)


def is_instant(text: str) -> bool:
    """Whether the text has at least one reading as a date or time."""
    for order in DateOrder:
        with suppress(ValueError, Ambiguous):
            instant(text, order, UTC)
            return True
    return False


def _datetime(text: str, order: DateOrder | None) -> datetime:
    with suppress(ValueError):
        return datetime.fromisoformat(text)
    clock = _CLOCK.search(text)
    if clock is None:
        return datetime.combine(_date(text, order), time())
    hour = int(clock["hour"])
    if clock["half"]:
        hour = hour % _NOON + (_NOON if clock["half"] == "PM" else 0)
    offset = clock["offset"] or ("Z" if clock["utc"] else "")
    return datetime.combine(
        _date(text[: clock.start()], order), time.fromisoformat(f"{hour:02}{clock['rest']}{offset}")
    )


def _date(text: str, order: DateOrder | None) -> date:
    patterns = _DAYS
    if match := _YEAR_LAST.fullmatch(text):
        if order is None and int(match[1]) != int(match[2]) and min(int(match[1]), int(match[2])) <= _MONTHS:
            raise Ambiguous("starts with either the day or the month; pass --date-order dmy or --date-order mdy")
        start = "%m %d" if order is DateOrder.MDY else "%d %m"
        patterns = (f"{start} %Y", f"{start} %y")
    words = re.sub(r"(?<=\d)(ST|ND|RD|TH)\b|[-/.,]", " ", text).strip()
    for pattern in patterns:
        with suppress(ValueError):
            return datetime.strptime(words, pattern).replace(tzinfo=UTC).date()
    raise ValueError(text)
