"""Keeps the event that sells cards like the dates of its series: the same VAT, ways to pay and questions, and
on sale while they are. What the organizer changed in that event by hand stays."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from datetime import datetime, timedelta
from hashlib import blake2b
from typing import Any, Final

import msgspec

from veltrix.commands.event_cache import EventCache
from veltrix.domain.event import Event, EventStatus, OfSeries, QuestionKind, Text, Told
from veltrix.jobs.api_requests import JobRequests
from veltrix.jobs.runner import JobContext, JobKind, Jobs, NoProgress
from veltrix.ports.registration import Ports
from veltrix.records.store import Record
from veltrix.schemas.events import EventIn, editable, spec_of
from veltrix.series.occurrence_generator import going_on, key_of, title_of
from veltrix.series.passes.labels import in_all_languages, title_of_sale
from veltrix.series.passes.operations import BEGIN
from veltrix.series.records import CardModel, Series, SeriesStore
from veltrix.series.recurrence import LOCAL, ends
from veltrix.web.problems import Problem

_YEARS: Final = timedelta(days=5 * 365)
"""How long cards for a series without an end are sold."""
_PUBLIC: Final = (EventStatus.OPEN, EventStatus.CLOSED)
_TAX: Final = ("price", "tax_percent", "tax_parts")


class PassSyncParams(msgspec.Struct):
    """The series whose pass sale is to be updated."""

    series: str


_Context = JobContext[PassSyncParams, NoProgress]


class CardLikeness:
    """Finds out what the dates are like, and changes the event in a job when that changes."""

    def __init__(
        self, ports: Ports, event_cache: EventCache, jobs: Jobs, store: SeriesStore, requests: JobRequests
    ) -> None:
        self._ports = ports
        self._event_cache = event_cache
        self._jobs = jobs
        self._store = store
        self._requests = requests
        self.job_kind = JobKind("series-card-likeness", PassSyncParams, NoProgress, self.step)

    async def model(self, series: Series) -> CardModel:
        """What cards take from the dates now. While those are opened one by one, that is the next open one:
        the template lacks what was answered at its opening."""
        dates = going_on(series, self._ports.clock.now_ms())
        is_endless = not ends(series.calendar, series.zone)
        like, on_sale = series.template, series.open and (is_endless or bool(dates))
        for each in () if series.open else dates:
            view = await self._ports.queries.event(each.event) if each.event else None
            if view is not None and view.event.status in _PUBLIC:
                like, on_sale = editable(view.event), True
                break
        last = "" if is_endless else max((each.starts for each in series.dates), default="")
        tickets = {
            each["key"]: {name: each[name] for name in _TAX}
            for each in like["categories"]
            if each.get("addon_to") is None
        }
        made = CardModel(_fields(like), tickets, last, on_sale)
        return msgspec.json.decode(msgspec.json.encode(made), type=CardModel)  # as it is once it is stored

    async def follow(self, record: Record[Series]) -> None:
        """Begin the job, if the series sells cards and its dates have changed."""
        series = record.value
        if not series.card or (model := await self.model(series)) == series.card_model:
            return
        if series.card_model is None:  # an earlier release made the event, and nobody knows like what
            await self._store.records.change(record, msgspec.structs.replace(series, card_model=model))
            return
        mark = blake2b(msgspec.json.encode(model), digest_size=8).hexdigest()
        key, once = key_of(record.document.organizer, record.id), f"{series.card_changes} {mark}"
        await self._jobs.start(key, self.job_kind, PassSyncParams(record.id), once=once)

    async def step(self, context: _Context) -> int | None:
        """Give the event what is new. It is saved last, so that a crash leaves nothing out."""
        series_id = context.params.series
        series = (await self._store.find(context.organizer, series_id)).value
        before, now = series.card_model, await self.model(series)
        view = await self._ports.queries.event(series.card)
        if view is not None and before is not None:
            patch = await self._patch(view.event, before, now)
            path, told = f"/v1/events/{series.card}", OfSeries(series_id, Told.CHANGE)
            for name, value in patch.items():  # one that is refused does not hold up the others
                await self._ask(context, "PATCH", path, {name: value, "full_refund_until": None}, told)
            if now.on_sale != before.on_sale:
                await self._ask(context, "POST", f"{path}/{'open' if now.on_sale else 'close'}")

        def change(found: Series) -> Series:
            return msgspec.structs.replace(found, card_model=now, card_changes=found.card_changes + 1)

        await self.follow(await self._store.change(context.organizer, series_id, change))
        return None

    async def _patch(self, sale: Event, before: CardModel, now: CardModel) -> dict[str, Any]:
        """The fields that are new, as far as the event still has what the series gave it."""
        has, starts = editable(sale), sale.spec.starts_local
        old, new = fields_of_sale(before, starts), fields_of_sale(now, starts)
        body = msgspec.convert(has | old | {"form": has["form"] | old["form"]}, EventIn, strict=False)
        spec, _ = spec_of(body, (await self._event_cache.latest(sale.id)).hashes, sale.spec)
        had = editable(replace(sale, spec=spec))
        patch = {name: each for name, each in new.items() if each != old[name] and has[name] == had[name]}
        if "form" in patch:
            patch["form"] = patch["form"] | {"version": has["form"]["version"] + 1}
        categories = [_taxed(each, before, now) for each in has["categories"]]
        return patch if categories == list(has["categories"]) else patch | {"categories": categories}

    async def _ask(
        self, context: _Context, method: str, path: str, body: object = None, series: OfSeries | None = None
    ) -> None:
        """Send a request that may be refused, as when the event is over."""
        try:
            await self._requests.ask(context, method, path, body, series=series)
        except Problem as problem:
            if problem.may_pass:
                raise


def fields_of_sale(model: CardModel, starts_local: str) -> dict[str, Any]:
    """The fields of an event that sells cards from this time on."""
    far = f"{datetime.fromisoformat(starts_local) + _YEARS:{LOCAL}}"
    return model.fields | {"ends_at": model.last if model.last > starts_local else far}


def tax_of_card(ticket: Mapping[str, Any], price_minor: int) -> dict[str, Any]:
    """The VAT of a card for such tickets. Parts with a rate of their own have the same share of its price."""
    usual_minor = ticket["price"]["amount_minor"]
    parts = [
        each | {"amount_minor": price_minor * each["amount_minor"] // usual_minor}
        for each in (ticket["tax_parts"] if usual_minor else ())
    ]
    return {"tax_percent": ticket["tax_percent"], "tax_parts": parts}


def _fields(date: Mapping[str, Any]) -> dict[str, Any]:
    """What the event takes from a date. It asks what the dates ask, so that nobody has to answer again for
    each."""
    form = date.get("form") or {}
    questions = [each for each in form.get("questions", ()) if not each.get("categories")]
    begin = {"key": BEGIN, "kind": QuestionKind.BOOLEAN.value, "label": in_all_languages("begin")}
    payment = date.get("payment") or {"at_door": True, "transfer": None, "online": None}
    if payment.get("transfer") or payment.get("online"):  # a card is used before anybody comes
        payment = payment | {"at_door": False}
    if (payment.get("transfer") or {}).get("ends_days"):  # counted from the start, which is over for a sale
        payment = payment | {"transfer": payment["transfer"] | {"ends_days": 0}}
    return {
        "title": title_of_sale(Text(**title_of(date))),
        "payment": payment,
        "languages": date.get("languages") or [],
        "form": {"questions": [*questions, begin]},
    }


def _taxed(category: dict[str, Any], before: CardModel, now: CardModel) -> dict[str, Any]:
    """A card with the VAT that its ticket has now, unless it has rates of its own."""
    ticket = (category["card"] or {}).get("ticket", "")
    old, new = before.tickets.get(ticket), now.tickets.get(ticket)
    if old is None or new is None or old == new or _rates(old) != _rates(category):
        return category
    return category | tax_of_card(new, category["price"]["amount_minor"])


def _rates(category: Mapping[str, Any]) -> set[float]:
    return {category["tax_percent"], *(each["tax_percent"] for each in category["tax_parts"])}
