"""Random recurrence rules (RFC 5545) of all kinds that the API accepts.

An option that is listed twice is chosen twice as often.
"""

from __future__ import annotations

from datetime import datetime, timedelta

from veltrix.foundation.schemas.recurrence import (
    WEEKDAY_CODES,
    expand_recurrence,
    parse_rule,
    validate_recurrence,
)

ZONE = "Europe/Berlin"
NOW = datetime.fromisoformat("2030-12-31T12:00")


def random_start(rng):
    """Return a random local time in 2031 or the leap year 2032."""
    return f"{NOW + timedelta(days=rng.randint(1, 730), hours=rng.randint(-4, 10)):%Y-%m-%dT%H:%M}"


def random_rule(rng, first):
    """Return a random valid recurrence rule without an end, for a series that starts at `first`."""

    def random_subset(values):
        return ",".join(map(str, rng.sample(list(values), rng.choice([1, 1, 2, 3]))))

    weekdays = rng.choice(
        [
            random_subset(WEEKDAY_CODES),
            random_subset(WEEKDAY_CODES),
            "MO,TU,WE,TH,FR",
            "SU,SA",
            ",".join(WEEKDAY_CODES),
        ]
    )
    positions = (1, 2, 3, 4, 5, -1, -2, -3)
    month_days = (1, 2, 15, 18, 29, 30, 31, -1)
    in_month = rng.choice(
        [
            "",
            f";BYDAY={weekdays}",
            ";BYDAY="
            + random_subset(f"{position}{day}" for position in positions for day in WEEKDAY_CODES[:2]),
            f";BYDAY={weekdays};BYSETPOS={rng.choice(positions)}",
            f";BYMONTHDAY={random_subset(month_days)}",
            f";BYMONTHDAY={random_subset(month_days)};BYDAY={weekdays}",
            f";BYMONTHDAY={rng.choice(['28,29', '28,29,30'])};BYSETPOS=-1",
        ]
    )
    weekly = f"WEEKLY;BYDAY={weekdays};WKST={rng.choice(WEEKDAY_CODES)}"
    simple = rng.choice(["DAILY", f"DAILY;BYDAY={weekdays}", "WEEKLY", "YEARLY"])
    yearly = f"YEARLY;BYMONTH={random_subset((1, 3, 7, 12))}{in_month}"
    kind = rng.choice([simple, weekly, f"MONTHLY{in_month}", f"MONTHLY{in_month}", yearly])
    rule = f"FREQ={kind}{rng.choice(['', '', ';INTERVAL=1', ';INTERVAL=2', ';INTERVAL=5'])}"
    return rule if parse_rule(rule, datetime.fromisoformat(first), ZONE) else random_rule(rng, first)


def starts_of(calendar, ahead_days=122):
    """Validate a stored recurrence, and return its local start times (for `ahead_days` if endless)."""
    assert list(validate_recurrence(calendar, ZONE)) == [], calendar
    return [
        f"{start:%Y-%m-%dT%H:%M}"
        for start in expand_recurrence(calendar, ZONE, after=NOW, ahead_days=ahead_days)
    ]
