"""What may grow with the past, and why. A reason that begins with "Avoidable" describes a known fault."""

from typing import NamedTuple

STEPS = ("steps",)
ROWS = (*STEPS, "rows")
STATEMENTS = (*ROWS, "statements")


class Growth(NamedTuple):
    measures: tuple[str, ...]
    reason: str


_PERSON = Growth(ROWS, "Each event hashes an address under its own key, so each event's key is read.")
_NAMES = Growth(STATEMENTS, "It lists the people of all events, whose names it decrypts on first use.")
_FIRST_SURVEY = Growth(STATEMENTS, "A count and the first survey of expiring names read all past events.")

EXCEPTIONS = {
    "GET /console": Growth(STEPS, "The number of past events is counted in an index."),
    "GET /v1/search": Growth(STATEMENTS, "It searches all events."),
    "GET /v1/people": _NAMES,
    "GET /console/people": _NAMES,
    "GET /v1/people/export": _PERSON,
    "GET /v1/people/profile": _PERSON,
    "GET /console/people/person": _PERSON,
    "GET /console/people/person/data": _PERSON,
    "GET /console/people/person/erase": _PERSON,
    "GET /console/events/{event}/people/{registration}/data": _PERSON,
    "SQL GROUP BY terms": Growth(STEPS, "A bank transfer can name any event, so all event ids are read."),
    "POST /v1/people/consent-withdrawals": _PERSON,
    "task registration/reaction-consents": _PERSON,
    "task jobs/erasure": _PERSON,
    "task jobs/name_count": _FIRST_SURVEY,
    "task jobs/name_expiry": _FIRST_SURVEY,
    "task partition/0": Growth(ROWS, "After a start, all command ids are loaded into a Bloom filter."),
    "task notification/planner": Growth(STEPS, "An erasure indexes the notices since the previous erasure."),
}
"""By route, by task, or by a part of a statement that several of them run."""

_ALL_SERIES = Growth(ROWS, "It lists or counts all series, of which an organizer has at most 1,000.")
_STANDALONE = Growth(ROWS, "Avoidable: only the records of all series tell which events are in none.")

SERIES_EXCEPTIONS = {
    "GET /v1/series": _ALL_SERIES,
    "POST /v1/series": _ALL_SERIES,
    "GET /console/team/new": _ALL_SERIES,
    "GET /console/team/{member}": _ALL_SERIES,
    "GET /console": _STANDALONE,
    "GET /console/events/{event}": _STANDALONE,
    "GET /console/events/{event}/plan": _STANDALONE,
    "GET /console/reports": _STANDALONE,
    "GET /console/website": _STANDALONE,
    "GET /console/website/code/{offer}": _STANDALONE,
}
"""What may also grow with the number of past series."""
