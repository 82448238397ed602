"""Finds the console's forms by following the links of the sample data."""

from __future__ import annotations

import re
from collections import Counter, deque
from dataclasses import dataclass, field
from urllib.parse import parse_qsl, urlsplit

from tests.support.filling.crawl import internal_links, links_of
from tests.support.form_law.pages import Form, Page, Values
from tests.support.form_law.sample import Console, Sample, running_copy
from tests.support.form_law.table import DUPLICATES, matching

_VISITS = 2
"""How many pages of one kind are opened after the last one that led to something new."""
_HUBS = re.compile(r"/console/(events|series)/\w+(/(settings|tickets|people|seating|messages|files))?")
"""The pages that are opened for every event, because their links depend on its features."""
_VARIANTS = ("part", "option", "add", "edit", "show", "kind", "open", "action", "provider")
"""The parameters whose value chooses a form, rather than the object that the form changes."""


@dataclass
class FoundForm:
    route: str
    """The name of the operation that receives the form."""
    name: str
    """The route, followed by whatever chooses among its forms, as in "saveSetting details"."""
    path: str
    form: Form
    field_names: list[str]
    """The fields that no other example of this form has."""
    option: Values = field(default_factory=dict)
    """The button that reveals these fields."""


def route_name(operation) -> str:
    return operation.name.removeprefix("console_")


class _Search:
    def __init__(self, console: Console) -> None:
        self._console = console
        self._seen = set[tuple[str, str]]()
        self.found: list[FoundForm] = []

    def _variant(self, path: str) -> list[str]:
        parts = urlsplit(path)
        parameters = self._console.router.find(parts.path)[1] | dict(parse_qsl(parts.query))
        if parts.path.startswith("/console/templates/"):
            return []  # all kinds of mail have the same form
        # In "t-early", which names a row of the page Tickets, only the letter chooses the form.
        return [re.sub(r"^(\w)-.*", r"\1-row", parameters[name]) for name in _VARIANTS if name in parameters]

    def _kind(self, path: str) -> tuple[str, ...] | None:
        """Return what similar pages have in common, or None for a link to something else than a page."""
        parts = urlsplit(path)
        route, _ = self._console.router.find(parts.path)
        operation = route.operations.get("GET")
        if not path.startswith("/console") or operation is None or operation.streams:
            return None
        names = sorted(name for name, _ in parse_qsl(parts.query, keep_blank_values=True))
        return (route.path, *names, *self._variant(path))

    async def follow_links(self, start_paths: list[str]) -> None:
        queue, queued = deque(dict.fromkeys(start_paths)), {*start_paths}
        fruitless, kinds = Counter(), set()
        while queue:
            path = queue.popleft()
            kind = self._kind(path)
            if kind is None or (fruitless[kind] >= _VISITS and not _HUBS.fullmatch(path)):
                continue
            page = await self._console.open(path)
            known = len(self._seen), len(kinds)
            targets = links_of(page.response.text) if page.response.is_success else []
            for link, _ in internal_links([*targets, page.response.headers.get("location", "")], path):
                if link not in queued:
                    queued.add(link)
                    queue.append(link)
                    kinds.add(self._kind(link))
            await self.collect(page)
            fruitless[kind] = fruitless[kind] + 1 if known == (len(self._seen), len(kinds)) else 0

    async def collect(self, page: Page) -> None:
        for form in page.forms:
            operation = self._console.router.find(urlsplit(form.target).path)[0].operations["POST"]
            if "/console/" not in form.target or page.path.endswith("/preview"):  # a guest's form
                continue
            route = route_name(operation)
            variant = self._variant(page.path) if form.fields else []
            name = " ".join(dict.fromkeys(filter(None, (route, *variant, form.action))))
            if matching(DUPLICATES, name):
                continue
            is_new = self._is_new(name, "")
            if (names := [each for each in form.fields if self._is_new(name, each)]) or is_new:
                self.found.append(FoundForm(route, name, page.path, form, names))
            for button in form.option_buttons if form.fields else ():
                if self._is_new(name, f"option {button['do']}"):
                    extended = (await form.submit(self._console.client, button)).form_like(form)
                    if names := [each for each in extended.fields if self._is_new(name, each)]:
                        self.found.append(FoundForm(route, name, page.path, extended, names, button))

    def _is_new(self, form_name: str, field_name: str) -> bool:
        """Record a field. The rows of a list, and the boxes of a group, count as one."""
        key = form_name, re.sub(r"(?<=[a-z]{2}[.:/])[^.]+$|\w{32}|\d+", "#", field_name)
        is_new = key not in self._seen
        self._seen.add(key)
        return is_new


async def find_forms(sample: Sample) -> list[FoundForm]:
    async with running_copy(sample) as console:
        search = _Search(console)
        if sample.state:
            await search.collect(await console.open(console.state_path))
            return search.found
        for path in sample.preferred_paths:
            await search.collect(await console.open(path))
        await search.follow_links(sample.start_paths)
        return search.found
