"""Tries one form against the law, which `docs/contributors/tests.md` states."""

from __future__ import annotations

import asyncio
import re
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import contextmanager
from functools import partial
from math import ceil
from unittest.mock import patch

from tests.support.form_law.discovery import FoundForm
from tests.support.form_law.inputs import doubtful_values, other_values, text_of_length
from tests.support.form_law.pages import Field, Form, Page, Values
from tests.support.form_law.sample import Console, Sample, Settings, running_copy
from tests.support.form_law.table import ACTIONS, BOOKKEEPING, COMPANIONS, EXCEPTIONS, UNSAVED, matching
from veltrix.foundation.web.problems import Problem
from veltrix.pages.console.common.api import MemberApi

_STATED_LIMIT = re.compile(r"(?:at most|more than|to) ([\d,]+)")
_QUESTIONS_MAX = 4
_SAMPLED_PROBES = 6
Breaches = AsyncIterator[str]
"""Each breach begins with the field's name, or with "form"."""


class _FormGone(Exception):
    pass


@contextmanager
def _api_writes(console: Console, *, refused: bool = False) -> Iterator[dict[str, Settings]]:
    """Collect the paths to which the console writes, each with its former settings if it has any.

    If the writes are `refused`, the problem concerns no field.
    """
    send, paths = MemberApi.send, dict[str, Settings]()

    async def watched_send(api: MemberApi, method: str, path: str, *arguments, **options):
        if method != "GET" and not path.endswith("preview"):
            paths.setdefault(path, await console.settings(path) if method in ("PUT", "PATCH") else {})
            if refused:
                raise Problem("event_cancelled")
        return await send(api, method, path, *arguments, **options)

    with patch.object(MemberApi, "send", watched_send):
        yield paths


def _is_same(typed: str, shown: str) -> bool:
    return shown in (typed, f"{typed}.00", f"{typed}%") or {typed, shown} == {"", "0"}


class _Trial:
    def __init__(self, console: Console, found: FoundForm) -> None:
        self._console, self._found = console, found
        self._is_setting = bool(found.form.fields) and not matching(ACTIONS, found.name)

    def probes(self) -> Iterator[Callable[[], Breaches]]:
        form = self._found.form
        if form.values:
            changed = {name: self._example(form.fields[name]) for name in form.values}
            yield partial(self._refused_by_api, changed)  # the first probe is in every sample
            yield partial(self._refused_by_api, {})
        for field in (form.fields[name] for name in self._found.field_names):
            if matching(UNSAVED, f"{self._found.name}: {field.name}"):
                continue
            for value in doubtful_values(field):
                yield partial(self._enter, field, value)
            if "maxlength" in field.attributes and not field.is_numeric:
                yield partial(self._fill_up, field, int(field.attributes["maxlength"]))
            if self._is_setting and not field.is_secret:
                yield partial(self._change, field)
        yield self._submit_as_it_is

    def _example(self, field: Field) -> str:
        return next(iter(other_values(self._found.name, field)), field.value)

    async def _open(self) -> Form:
        found = self._found
        form = (await self._console.open(found.path)).form_like(found.form)
        if form and found.option in form.option_buttons and found.field_names[0] not in form.fields:
            form = (await form.submit(self._console.client, found.option)).form_like(form)
        if form is None:
            raise _FormGone
        return form

    def _completed(self, form: Form, changes: Values) -> Values:
        """Add what the form needs to be accepted, and what makes the changed fields count."""
        if not changes.keys() <= form.fields.keys():
            raise _FormGone
        typed = {
            name: self._example(field)
            for name, field in form.fields.items()
            if "required" in field.attributes and not field.value
        }
        for name in ("form", *changes):
            for pattern in matching(COMPANIONS, f"{self._found.name}: {name}"):
                typed |= {form.full_name(other): value for other, value in COMPANIONS[pattern].items()}
            typed |= form.fields[name].revealed_by if name in changes else {}
        return typed | changes

    async def _send(self, form: Form, typed: Values) -> Page:
        """Submit the form, and confirm all questions, with the longest note that each takes."""
        page = await form.submit(self._console.client, typed)
        if page.response.is_success and (previewed := page.form_like(form)) and not page.question:
            page = await previewed.submit(self._console.client, typed)  # a new rule first shows its dates
        for _ in range(_QUESTIONS_MAX):
            if question := page.question:
                page = await question.submit(self._console.client, self._answers(question))
        if not page.response.is_error:
            self._console.is_changed = True
            await asyncio.sleep(0.2)  # for the job that changes a series
        return page

    def _answers(self, question: Form) -> Values:
        answers = {}
        for name, field in question.fields.items():
            if "maxlength" in field.attributes and not field.value:
                answers[name] = text_of_length(field, int(field.attributes["maxlength"]))
            elif name.endswith("confirmed") or (field.kind == "radio" and not field.value):
                answers[name] = field.choices[0]
        return answers

    async def _submit_as_it_is(self) -> Breaches:
        """Without this, a form that refuses everything would obey the law."""
        form = await self._open() if self._found.form.fields else self._found.form
        with _api_writes(self._console) as written:
            page = await self._send(form, self._completed(form, {}))
        # A button may be refused in the sample data, but not in the state that was made for it.
        must_accept = form.values or self._console.sample.state
        if page.response.is_server_error or (page.response.is_error and must_accept):
            yield f"form is never accepted: {page.errors}"
        elif page.confirmation not in ("", "unchanged") and not written and not self._is_setting:
            yield f"form did nothing, but says {page.confirmation}"

    async def _refused_by_api(self, changes: Values) -> Breaches:
        form = await self._open()
        typed = self._completed(form, changes)
        with _api_writes(self._console, refused=True) as written:
            page = await self._send(form, typed)
        if page.response.is_error:
            for breach in _lost_input(form, typed, page):
                yield breach
        elif written and not page.has_alert:
            yield "form hides a refusal"

    async def _change(self, field: Field) -> Breaches:
        for value in other_values(self._found.name, field):
            with _api_writes(self._console) as written:
                async for breach in self._enter(field, value, is_plausible=True):
                    yield breach
            # The former values are entered again by now, so this finds settings that the form does not show.
            for path, before in written.items():
                after = await self._console.settings(path) if before else {}
                changed = (key for key, setting in before.items() if after.get(key) != setting)
                if lost := [key for key in changed if not matching(BOOKKEEPING, key)]:
                    yield f"{field.name} leaves {lost[0]} as {after.get(lost[0])}, not {before[lost[0]]}"

    async def _enter(self, field: Field, value: str, *, is_plausible: bool = False) -> Breaches:
        form = await self._open()
        typed = self._completed(form, {field.name: value})
        page = await self._send(form, typed)
        if not (page.response.is_error or page.has_alert):
            if self._is_setting and not field.is_secret:
                async for breach in self._check_saved(form, field, typed):
                    yield breach
            return
        for breach in _lost_input(form, typed, page):
            yield breach
        shown = page.form_like(form)
        marked = [name for name, each in shown.fields.items() if each.is_marked] if shown else []
        # Other values, such as a time, may be wrong only in relation to another field.
        is_nonsense = value == "abc" or len(value) > 1_000
        if not marked or (is_nonsense and field.name not in marked):
            yield f"{field.name} is not named for {value[:20]!r}, but {marked}: {page.errors}"
        elif is_plausible and not field.choices:
            yield f"{field.name} is never saved, as {value[:20]!r}: {page.errors}"
        elif is_nonsense and field.kind == "textarea" and (limit := _STATED_LIMIT.search(page.errors)):
            async for breach in self._fill_up(field, int(limit[1].replace(",", ""))):
                yield breach

    async def _check_saved(self, form: Form, field: Field, typed: Values) -> Breaches:
        """Compare the form with what was typed, and then enter the former values again."""
        reopened = await self._open()
        for name, value in (form.values | typed).items():
            shown = reopened.values.get(name, "")
            if name not in form.values or _is_same(value, shown) or not reopened.shows(name, form):
                continue
            if name == field.name:
                yield f"{name} is saved as {value[:20]!r}, but shows {shown[:20]!r}"
            else:
                yield f"{field.name} changes {name} from {value[:20]!r} to {shown[:20]!r}"
        undone = await self._send(reopened, self._completed(reopened, {}) | form.values)
        if undone.response.is_error:  # such as a published slot, which cannot be removed
            await self._console.reset()

    async def _fill_up(self, field: Field, length: int) -> Breaches:
        form = await self._open()
        page = await self._send(form, self._completed(form, {field.name: text_of_length(field, length)}))
        if page.response.is_error:
            yield f"{field.name} is refused with {length} characters: {page.errors}"


def _lost_input(form: Form, typed: Values, page: Page) -> Iterator[str]:
    if page.response.is_server_error or (shown := page.form_like(form)) is None:
        yield f"form is lost in a refusal: {page.errors}"
        return
    for name, field in form.fields.items():
        value = typed.get(name, field.value)
        if field.kind == "password" and value and value in page.response.text:
            yield f"{name} shows a secret"
        elif field.is_secret or not shown.shows(name, form):
            continue
        elif (shown.hidden | shown.values).get(name, "") != value:
            yield f"{name} is lost in a refusal"


async def _run(probe: Callable[[], Breaches]) -> list[str]:
    try:
        return [breach async for breach in probe()]
    except _FormGone:
        return ["form cannot be opened again"]


async def breaches_of(sample: Sample, forms: list[FoundForm], *, full: bool) -> list[str]:
    """Return what these forms do wrong, as in "saveSetting venue: join_url is lost in a refusal"."""
    breaches = dict[str, None]()
    async with running_copy(sample) as console:
        probes = [(found.name, probe) for found in forms for probe in _Trial(console, found).probes()]
        for name, probe in probes if full else probes[:: ceil(len(probes) / _SAMPLED_PROBES)]:
            was_changed = console.is_changed
            result = [f"{name}: {breach}" for breach in await _run(probe)]
            # Probes share a copy, which is cheaper. A new breach counts only on fresh data.
            if was_changed and any(
                breach not in breaches and not matching(EXCEPTIONS, breach) for breach in result
            ):
                await console.reset()
                result = [f"{name}: {breach}" for breach in await _run(probe)]
            breaches |= dict.fromkeys(result)
    return list(breaches)
