"""The tickets that are printed: who has them, and what stands on badges, certificates and lists."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from types import MappingProxyType
from typing import Any, Final, NamedTuple

from veltrix.commands.event_cache import CachedEvent
from veltrix.domain import limits
from veltrix.domain.colours import contrast
from veltrix.domain.credentials import Signer
from veltrix.domain.event import Event
from veltrix.domain.registration import RegistrationStatus
from veltrix.formatting.name_matching import by_last_name
from veltrix.formatting.sanitizing import prose
from veltrix.jobs.runner import GiveWay
from veltrix.organizers.bulk.actions import read_registrations
from veltrix.ports.people_search import PeopleQuery, PeopleSearch
from veltrix.ports.queries import Filter, Queries
from veltrix.registrations.rows import Rows, SeatRow
from veltrix.registrations.selections import SELECTION, selected
from veltrix.schemas.answer_labels import answer_words, in_words
from veltrix.texts import texts
from veltrix.web.problems import invalid_query

_LIGHT_ENOUGH: Final = 3.0
"""The contrast of large text (WCAG 2.2)."""


_PREVIEWED: Final = 50


class Shown(NamedTuple):
    """What stands beside names: the answer to a question, the ticket's code, and its colour."""

    question: str = ""
    codes: bool = False
    colours: Mapping[str, str] = MappingProxyType({})


class PrintedPeople:
    """Reads people for printing."""

    def __init__(self, queries: Queries, signer: Signer, people: PeopleSearch, rows: Rows) -> None:
        self._queries = queries
        self._signer = signer
        self._people = people
        self._rows = rows

    async def group(
        self, entry: CachedEvent, query: dict[str, str], shown: Shown, language: str, give_way: GiveWay
    ) -> list[dict[str, Any]]:
        """The tickets of a group of people, by last name. Without `status`, only confirmed ones.

        Raises `Problem` if there are too many.
        """
        event, signer = entry.event, self._signer
        chosen = {"status": RegistrationStatus.CONFIRMED.value} | {
            name: query[name] for name in SELECTION if name in query
        }
        ids = await selected(self._people, signer, event, chosen)
        found: list[dict[str, Any]] = []
        pages = read_registrations(self._queries, event.id, ids)
        async for rows in self._rows.by(entry, pages, "seat"):
            seats = [each for each in rows if isinstance(each, SeatRow)]
            found += tickets_of(seats, event, shown, language)
            if len(found) > limits.PRINTED_MAX:
                raise invalid_query("category", "many_printed", most=limits.PRINTED_MAX)
            await give_way()
        return sorted(found, key=lambda each: by_last_name(each["name"]))

    async def some(self, entry: CachedEvent, shown: Shown, language: str) -> list[dict[str, Any]]:
        """The tickets of a few people, to preview a design: the longest name first. There is always one."""
        event, queries = entry.event, self._queries
        confirmed = Filter(event.id, frozenset({RegistrationStatus.CONFIRMED}))
        found = await self._people.find(PeopleQuery(confirmed, limit=_PREVIEWED))
        pages = read_registrations(queries, event.id, found.registrations)
        people = [
            each
            async for rows in self._rows.by(entry, pages, "seat")
            for each in tickets_of([row for row in rows if isinstance(row, SeatRow)], event, shown, language)
        ]
        people.sort(key=lambda each: len(each["name"]), reverse=True)
        return people or [_nobody(event, shown, language)]


def _nobody(event: Event, shown: Shown, language: str) -> dict[str, Any]:
    """A ticket of nobody."""
    category = next(each for each in event.spec.categories if each.addon_to is None)
    words = texts(language, "console")["print"]
    made = {
        "name": words["sample"],
        "ticket": prose(category.title.best(language)),
        "more": "",
        "line": words["sample_answer"] if shown.question else "",
        "present": False,
    }
    return made | ({"code": "-"} if shown.codes else {}) | _coloured(shown.colours.get(category.key))


def tickets_of(rows: Sequence[SeatRow], event: Event, shown: Shown, language: str) -> list[dict[str, Any]]:
    """What is printed about each ticket that was not cancelled."""
    titles = {each.key: prose(each.title.best(language)) for each in event.spec.categories}
    question = next((each for each in event.spec.form.questions if each.key == shown.question), None)
    words = {} if question is None else answer_words(question, language)
    seats = [each for each in rows if each.status == "active"]
    addons = defaultdict(list)
    for each in seats:
        if each.addon_to is not None:
            addons[each.registration, each.addon_to].append(titles.get(each.category, each.category))
    return [
        {
            "name": prose(each.name or ""),
            "ticket": titles.get(each.category, each.category),
            "more": ", ".join(addons[each.registration, each.number]),
            "line": prose(str(in_words(each.answers.get(shown.question), words) or "")),
            "present": each.checked_in_at is not None,
        }
        | ({"code": each.ticket} if shown.codes and each.ticket else {})
        | _coloured(shown.colours.get(each.category))
        for each in seats
        if each.addon_to is None
    ]


def _coloured(colour: str | None) -> dict[str, str]:
    """A colour, and that of text on it."""
    if colour is None:
        return {}
    return {"colour": colour, "ink": "#ffffff" if contrast(colour, "#ffffff") >= _LIGHT_ENOUGH else "#000000"}
