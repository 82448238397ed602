"""Keeps the sale of a series' multi-visit passes in line with the series' occurrences.

Passes are sold through a separate event, the sale. It inherits the occurrences' VAT, payment methods,
questions, access codes and time zone, and is open while occurrences are on sale.

A sync is a three-way merge. Suppose that the occurrences begin to accept bank transfers. The current settings
then differ from those of the last sync (`Series.pass_settings`), and a job patches the sale. If the sale's
own payment methods also differ from the last sync, the organizer has edited them, and they are left alone.

The sale ends when the last occurrence starts. A new occurrence resumes it, but leaves it closed if the
organizer had stopped it.

The sale turns ticket transfers off, so only the organizer can transfer a pass with several visits. An
inherited access code unlocks the pass, but gives no discount.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from hashlib import blake2b
from typing import Any, Final

import msgspec

from veltrix.domain.commands import ChangeEvent, CloseEvent, Command, Rescheduling
from veltrix.domain.events.event import (
    Event,
    EventStatus,
    QuestionKind,
    SeriesAnnouncement,
    SeriesMembership,
    Text,
)
from veltrix.domain.events.local_times import local_time
from veltrix.domain.outcomes import Refusal
from veltrix.domain.values import replace
from veltrix.features.events.copies import body_of_spec
from veltrix.features.series.occupancy import PUBLISHED_STATUSES
from veltrix.features.series.occurrence_generator import (
    active_occurrences,
    series_api_key,
    upcoming_occurrences,
)
from veltrix.features.series.passes.labels import gift_sale_title, pass_sale_title, pass_text, series_title_in
from veltrix.features.series.passes.operations import BEGIN_EARLY_QUESTION
from veltrix.features.series.records import KIND, PassSaleSettings, Series, SeriesStore, template_title
from veltrix.features.series.schemas import is_manually_edited
from veltrix.formats.formatting.formats import written_languages
from veltrix.foundation.commands.event_cache import CachedEvent, EventCache
from veltrix.foundation.jobs.api_requests import JobApiClient
from veltrix.foundation.jobs.runner import AnyJobContext, JobContext, JobKind, JobRunner, NoProgress
from veltrix.foundation.jobs.steps import NextStep, Step
from veltrix.foundation.jobs.system_commands import SystemCommands, named_command_id
from veltrix.foundation.records.brandings import BrandingStore
from veltrix.foundation.records.store import Record
from veltrix.foundation.schemas.event_parsing import parse_event_spec
from veltrix.foundation.schemas.events import EventIn, editable_fields
from veltrix.foundation.schemas.recurrence import LOCAL_TIME_FORMAT, is_finite
from veltrix.foundation.web.problems import Problem
from veltrix.ports.queries import EventView, Queries
from veltrix.ports.system import Clock

_ENDLESS_SALE_DURATION: Final = timedelta(days=5 * 365)
"""How long the passes of a series without an end stay on sale."""
_CODE_LISTS: Final = ("access_codes", "code_batches")
_CODE_FIELDS: Final = ("code", "uses", "key", "count", "label")
"""The code fields that a pass inherits.

Discounts and validity periods are meant for one date, and are omitted.
"""
_TAX_FIELDS: Final = ("price", "tax_percent", "tax_parts")


class PassSyncParams(msgspec.Struct):
    """The series whose pass sale is to be updated."""

    series: str


_Context = JobContext[PassSyncParams, NoProgress]


class PassSaleSync:
    def __init__(
        self,
        queries: Queries,
        clock: Clock,
        event_cache: EventCache,
        brandings: BrandingStore,
        jobs: JobRunner,
        store: SeriesStore,
        requests: JobApiClient,
        commands: SystemCommands,
    ) -> None:
        self._commands = commands
        self._queries = queries
        self._clock = clock
        self._event_cache = event_cache
        self._brandings = brandings
        self._jobs = jobs
        self._store = store
        self._requests = requests
        # Stored jobs refer to the sync by this name.
        self.job_kind = JobKind("series-card-likeness", PassSyncParams, NoProgress, self.step)

    async def languages(self, organizer: str, event_languages: Sequence[str] | None) -> tuple[str, ...]:
        """Return the languages in which to generate the sale's texts.

        Only languages that the organizer offers are used, because any stored translation may be shown to
        visitors.
        """
        branding = await self._brandings.find(organizer)
        return written_languages(branding.languages, event_languages or ())

    async def current_settings(self, organizer: str, series: Series) -> PassSaleSettings:
        """Return the settings that passes should inherit now.

        If new occurrences go on sale automatically (`series.open`), the settings come from the series'
        template. Otherwise they come from the next published occurrence, which has what the organizer filled
        in when opening it.
        """
        now_ms = self._clock.now_ms()
        # A postponed occurrence keeps a sale going, but starts none.
        was_on_sale = series.pass_settings is None or series.pass_settings.on_sale
        occurrences = [date for date in active_occurrences(series, now_ms) if was_on_sale or not date.undated]
        is_endless = not is_finite(series.calendar, series.zone)
        occurrence_body = series.template
        on_sale = series.open and (is_endless or bool(occurrences))
        if not series.open:
            for occurrence in occurrences:
                view = await self._queries.event(occurrence.event) if occurrence.event else None
                if view is not None and view.event.status in PUBLISHED_STATUSES:
                    occurrence_body = await self._body_of(view.event)
                    on_sale = True
                    break
        last_start = "" if is_endless else _last_start(series, now_ms)
        settings = await self._settings_of(organizer, occurrence_body, last_start, on_sale=on_sale)
        return msgspec.structs.replace(settings, zone=series.zone)

    async def _body_of(self, occurrence: Event) -> dict[str, Any]:
        # `hashes` holds the event's key, which decrypts the texts of its access codes.
        return body_of_spec(occurrence.spec, (await self._event_cache.find(occurrence.id)).hashes)

    async def _settings_of(
        self, organizer: str, occurrence_body: Mapping[str, Any], last_start: str, *, on_sale: bool
    ) -> PassSaleSettings:
        # Passes exist only for admission tickets, not for add-ons or donations (which admit nobody).
        tax_by_ticket_type = {
            ticket_type["key"]: {name: ticket_type[name] for name in _TAX_FIELDS}
            for ticket_type in occurrence_body["categories"]
            if ticket_type.get("addon_to") is None and ticket_type.get("admits") != 0
        }
        languages = await self.languages(organizer, occurrence_body.get("languages"))
        settings = PassSaleSettings(
            _inherited_fields(occurrence_body, languages), tax_by_ticket_type, last_start, on_sale
        )
        _inherit_codes(settings, occurrence_body)
        settings.memberships = {
            ticket_type["key"]: ticket_type["membership"]["list"]
            for ticket_type in occurrence_body["categories"]
            if ticket_type.get("membership")
        }
        # Round-trip through JSON, so that the result is comparable with the stored settings.
        return msgspec.json.decode(msgspec.json.encode(settings), type=PassSaleSettings)

    async def sync_if_changed(self, record: Record[Series]) -> None:
        """Start the sync job if the series sells passes and the inherited settings have changed."""
        series = record.value
        if not series.pass_event:
            return
        settings = await self.current_settings(record.document.organizer, series)
        if series.pass_settings is None:  # created by a release that did not store the settings
            await self._store.records.change(record, msgspec.structs.replace(series, pass_settings=settings))
            return
        view = await self._queries.event(series.pass_event)
        if view and view.event.status is EventStatus.ENDED:
            if not await self._should_resume(view.event, settings):
                return
        elif view and _is_ending(view.event, self._clock.now_ms()):
            return  # the reaction to the sale's end calls this method again
        elif _without_wording(settings) == _without_wording(_with_zone(series.pass_settings, view, series)):
            return
        digest = blake2b(msgspec.json.encode(settings), digest_size=8).hexdigest()
        api_key = series_api_key(record.document.organizer, record.id)
        # `pass_sync_count` counts the syncs, so that a return to earlier settings also starts a job.
        idempotency_key = f"{series.pass_sync_count} {digest}"
        await self._jobs.start(api_key, self.job_kind, PassSyncParams(record.id), dedup_key=idempotency_key)

    async def step(self, context: _Context) -> NextStep:
        return await self.sync(context, context.params.series)

    async def sync(self, context: AnyJobContext, series_id: str) -> NextStep:
        """Apply the new settings to the sale. Save them last, so that a crash loses no change."""
        series = (await self._store.find(context.organizer, series_id)).value
        new_settings = await self.current_settings(context.organizer, series)
        view = await self._queries.event(series.pass_event)
        old_settings = series.pass_settings
        if view and view.event.status is EventStatus.ENDED:
            if await self._should_resume(view.event, new_settings):
                await self.resume(view.event, series_id, new_settings)
                return Step.CONTINUE
            new_settings = old_settings or new_settings  # an ended sale accepts no changes
        elif view is not None and old_settings is not None:
            patch = await self.build_patch(view.event, old_settings, new_settings)
            if _with_zone(old_settings, view, series).zone == view.event.spec.time_zone != new_settings.zone:
                patch = {"time_zone": new_settings.zone} | patch
            path = f"/v1/events/{series.pass_event}"
            membership = SeriesMembership(series_id, SeriesAnnouncement.CHANGE)
            # Without an explicit `full_refund_until`, the API may offer buyers a refund for the change.
            options: dict[str, object] = {"full_refund_until": None}
            # After a break in the sale, a new VAT rate must not apply to the passes that were already sold.
            had_break = not old_settings.on_sale and view.event.status is EventStatus.CLOSED
            if "categories" in patch and (had_break or await self._keeps_sold_vat(series)):
                options["keep_sold_vat"] = True
            for name, value in patch.items():  # separately, so that a refused field does not block the others
                await self._send_ignoring_refusal(context, "PATCH", path, {name: value} | options, membership)
            should_close = old_settings.on_sale and not new_settings.on_sale
            should_open = new_settings.on_sale and not old_settings.on_sale
            if should_close:
                await self._submit(await self._event_cache.latest(series.pass_event), CloseEvent())
            elif should_open and not await self._store.pass_sales.is_stopped(view.event):
                await self._send_ignoring_refusal(context, "POST", f"{path}/open")

        def change(current: Series) -> Series:
            return msgspec.structs.replace(
                current, pass_settings=new_settings, pass_sync_count=current.pass_sync_count + 1
            )

        # The occurrences may have changed again while this job ran.
        await self.sync_if_changed(await self._store.update(context.organizer, series_id, change))
        return Step.DONE

    async def _should_resume(self, sale: Event, settings: PassSaleSettings) -> bool:
        """Whether an ended sale should reopen, because the series has a new occurrence on sale."""
        # An occurrence still counts as upcoming in the minute of its start, in which the sale ends.
        now = local_time(self._clock.now_ms(), sale.spec.time_zone)
        has_time_left = not settings.last or settings.last > now
        return settings.on_sale and has_time_left and await self._store.pass_sales.has_new_date(sale)

    async def resume(self, sale: Event, series_id: str, settings: PassSaleSettings) -> None:
        """Turn an ended sale into a closed one, which the next sync updates and opens. Raises `Problem`."""
        series = (await self._store.find(sale.organizer, series_id)).value
        inherited = await self._settings_at_end(sale, series) or settings
        closed = msgspec.structs.replace(inherited, last=settings.last, on_sale=False)
        await self._store.update(
            sale.organizer, series_id, lambda current: msgspec.structs.replace(current, pass_settings=closed)
        )
        now = local_time(self._clock.now_ms(), sale.spec.time_zone)
        starts = sale.spec.starts_local if _sale_end(settings, sale.spec.starts_local) > now else now
        spec = replace(sale.spec, starts_local=starts, ends_local=_sale_end(settings, starts))
        command = ChangeEvent(
            spec, sale.version, silent=True, rescheduling=Rescheduling(revalidates=False, reopens=False)
        )
        refusal = await self._submit(await self._event_cache.latest(sale.id), command)
        if refusal and refusal is not Refusal.VERSION_CONFLICT:  # another job may have been first
            raise Problem(refusal)

    async def _settings_at_end(self, sale: Event, series: Series) -> PassSaleSettings | None:
        """Return the settings that an ended sale really inherited.

        If the sale has no record of its end, later changes may count as synced although it refused them. For
        such a sale, the settings are read from the last unedited occurrence that started by the sale's end.
        """
        if await self._store.pass_sales.ended_before_update(sale):
            for occurrence in reversed(series.dates):
                starts_during_sale = occurrence.event and occurrence.starts <= sale.spec.ends_local
                view = await self._queries.event(occurrence.event) if starts_during_sale else None
                if view and not is_manually_edited(occurrence, view):
                    body = await self._body_of(view.event)
                    return await self._settings_of(sale.organizer, body, occurrence.starts, on_sale=False)
        return series.pass_settings

    async def _submit(self, sale: CachedEvent, command: CloseEvent | ChangeEvent) -> Refusal | None:
        name = _command_name(type(command), sale.event.version)
        if (decided := await self._commands.submit_named(sale, command, KIND, name)) is None:
            raise Problem("overloaded")
        return decided.decision.refusal

    async def _keeps_sold_vat(self, series: Series) -> bool:
        """Whether the latest change of an occurrence's VAT was only for later sales."""
        histories = [
            view.event.vat
            for occurrence in active_occurrences(series, self._clock.now_ms())
            if occurrence.event and (view := await self._queries.event(occurrence.event))
        ]
        return bool(histories) and max(histories, key=lambda history: history.changed_ms).last_change_kept

    async def build_patch(
        self,
        sale: Event,
        old_settings: PassSaleSettings,
        new_settings: PassSaleSettings,
        *added: dict[str, Any],
    ) -> dict[str, Any]:
        """Return the patch that applies `new_settings` to the sale and appends the `added` ticket types.

        Fields that the organizer has edited since the last sync are omitted.
        """
        current = editable_fields(sale)
        starts = sale.spec.starts_local
        ticket_types = [
            *(
                _synced_ticket_type(ticket_type, old_settings, new_settings)
                for ticket_type in current["categories"]
            ),
            *added,
        ]
        old_fields = pass_sale_fields(old_settings, starts, current["categories"])
        new_fields = pass_sale_fields(new_settings, starts, ticket_types)
        unedited_body = msgspec.convert(
            current | old_fields | {"form": current["form"] | old_fields["form"]}, EventIn, strict=False
        )
        unedited_spec, _ = parse_event_spec(
            unedited_body, (await self._event_cache.latest(sale.id)).hashes, sale.spec
        )
        # The sale as it would be without manual edits, normalized by parsing so that it is comparable.
        last_synced = editable_fields(replace(sale, spec=unedited_spec))
        patch = {
            name: value
            for name, value in new_fields.items()
            if value != old_fields[name] and current[name] == last_synced[name]
        }
        if "form" in patch:
            patch["form"] = patch["form"] | {"version": current["form"]["version"] + 1}
        return patch if ticket_types == list(current["categories"]) else patch | {"categories": ticket_types}

    async def _send_ignoring_refusal(
        self,
        context: AnyJobContext,
        method: str,
        path: str,
        body: object = None,
        series: SeriesMembership | None = None,
    ) -> None:
        """Send a request and ignore a permanent refusal, for example if the event is over."""
        try:
            await self._requests.send(context, method, path, body, series=series)
        except Problem as problem:
            if problem.is_retryable:
                raise


def _is_ending(sale: Event, now_ms: int) -> bool:
    """Whether the sale's end has passed, but its status does not say so yet."""
    return sale.status in (EventStatus.OPEN, EventStatus.CLOSED) and sale.spec.has_ended(now_ms)


def _command_name(kind: type[Command], version: int) -> str:
    return f"{kind.__name__}/{version}"


def is_pause(sale: Event, command_id: str) -> bool:
    """Whether the sale's latest change, made by `command_id`, was a sync closing it for lack of dates."""
    return command_id == named_command_id(sale, KIND, _command_name(CloseEvent, sale.version - 1))


def _last_start(series: Series, now_ms: int) -> str:
    """Return `PassSaleSettings.last` for a finite series. A sale's end cannot move into the past."""
    upcoming = upcoming_occurrences(series, now_ms)
    if not upcoming:
        return series.pass_settings.last if series.pass_settings else ""
    return "" if any(occurrence.undated for occurrence in upcoming) else upcoming[-1].starts


def endless_sale_end(starts_local: str) -> str:
    return f"{datetime.fromisoformat(starts_local) + _ENDLESS_SALE_DURATION:{LOCAL_TIME_FORMAT}}"


def _sale_end(settings: PassSaleSettings, starts_local: str) -> str:
    return settings.last if settings.last > starts_local else endless_sale_end(starts_local)


def pass_sale_fields(
    settings: PassSaleSettings, starts_local: str, ticket_types: Sequence[Mapping[str, Any]]
) -> dict[str, Any]:
    """Return the inherited fields, access codes and `ends_at` for the sale's request body.

    The sale ends when the last occurrence starts (`settings.last`), or otherwise after five years.
    """
    ticket_key_by_pass = {
        ticket_type["key"]: ticket_type["card"]["ticket"]
        for ticket_type in ticket_types
        if ticket_type["card"]
    }
    # A code that unlocks an occurrence's ticket type unlocks the passes whose visits book that type.
    codes: dict[str, list[dict[str, Any]]] = {name: [] for name in _CODE_LISTS}
    for name in _CODE_LISTS:
        for code in settings.codes.get(name, ()):
            pass_keys = [
                key for key, ticket_key in ticket_key_by_pass.items() if ticket_key in code["categories"]
            ]
            if pass_keys:
                codes[name].append(code | {"categories": pass_keys})
    fields = settings.fields | codes
    visit_counts = {ticket_type["card"]["visits"] for ticket_type in ticket_types if ticket_type["card"]}
    if visit_counts == {1}:  # a pass with a single visit is a gift
        fields["title"] = gift_sale_title(fields["title"])
    return fields | {"ends_at": _sale_end(settings, starts_local)}


def pass_tax(ticket_type: Mapping[str, Any], price_minor: int) -> dict[str, Any]:
    """Return the VAT of a pass whose visits book this ticket type.

    Parts with their own rate keep their share: €2 for drinks in a €10 ticket become €18 in a €90 pass.
    """
    ticket_minor = ticket_type["price"]["amount_minor"]
    parts = []
    if ticket_minor:
        parts = [
            part | {"amount_minor": price_minor * part["amount_minor"] // ticket_minor}
            for part in ticket_type["tax_parts"]
        ]
    return {"tax_percent": ticket_type["tax_percent"], "tax_parts": parts}


def _inherited_fields(occurrence: Mapping[str, Any], languages: Sequence[str]) -> dict[str, Any]:
    """The fields inherited from an occurrence. They include its questions, so that the holder does not have
    to answer them for every visit."""
    form = occurrence.get("form") or {}
    # Skip questions for particular ticket types, because the sale has other types.
    questions = [question for question in form.get("questions", ()) if not question.get("categories")]
    # Asks whether the buyer wants to use the pass before the legal withdrawal period ends.
    begin_question = {
        "key": BEGIN_EARLY_QUESTION,
        "kind": QuestionKind.BOOLEAN.value,
        "label": pass_text("begin", languages),
    }
    payment = occurrence.get("payment") or {"at_door": True, "transfer": None, "online": None}
    # Prefer payment in advance, because the holder books visits before ever coming to the door.
    if payment.get("transfer") or payment.get("online"):
        payment = payment | {"at_door": False}
    # `ends_days` counts back from the event's start, and the sale's start is already in the past.
    if (payment.get("transfer") or {}).get("ends_days"):
        payment = payment | {"transfer": payment["transfer"] | {"ends_days": 0}}
    return {
        "title": pass_sale_title(Text(**template_title(occurrence)), languages),
        "payment": payment,
        "languages": occurrence.get("languages") or [],
        "form": {"questions": [*questions, begin_question]},
    }


def _inherit_codes(settings: PassSaleSettings, occurrence: Mapping[str, Any]) -> None:
    """Copy an occurrence's access codes into `settings`.

    Booking a visit asks for no code, so the code must be required when the pass is bought.
    """
    codes = [(list_name, code) for list_name in _CODE_LISTS for code in occurrence.get(list_name, ())]
    locked_keys = {
        ticket_type["key"] for ticket_type in occurrence["categories"] if ticket_type.get("needs_code")
    }
    # A code with `locks` is required for its ticket types, or for all types if it names none.
    for _, code in codes:
        if code["locks"]:
            locked_keys.update(code["categories"] or settings.tickets)
    settings.locked = sorted(locked_keys)
    for list_name, code in codes:
        unlocks_all = code["locks"] and not code["categories"]
        unlocked_keys = locked_keys if unlocks_all else locked_keys.intersection(code["categories"] or ())
        # Codes that unlock nothing, such as mere discounts, are not inherited.
        if unlocked_keys:
            inherited = {field: code[field] for field in _CODE_FIELDS if field in code}
            settings.codes.setdefault(list_name, []).append(inherited | {"categories": sorted(unlocked_keys)})


def _with_zone(settings: PassSaleSettings, sale: EventView | None, series: Series) -> PassSaleSettings:
    """Complete stored settings that name no time zone with the zone that the sale has."""
    zone = settings.zone or (sale.event.spec.time_zone if sale else series.zone)
    return msgspec.structs.replace(settings, zone=zone)


def _without_wording(settings: PassSaleSettings) -> PassSaleSettings:
    """Return the settings without generated texts, so that rewording them in a release triggers no sync."""
    fields = settings.fields
    titles = {tag: series_title_in(title, tag) for tag, title in fields["title"]["values"].items()}
    questions = [
        question for question in fields["form"]["questions"] if question["key"] != BEGIN_EARLY_QUESTION
    ]
    return msgspec.structs.replace(settings, fields=fields | {"title": titles, "form": questions})


def _synced_ticket_type(
    pass_type: dict[str, Any], old_settings: PassSaleSettings, new_settings: PassSaleSettings
) -> dict[str, Any]:
    """Apply changed settings to a pass's ticket type: its access code, membership list and VAT.

    The VAT is left alone if the organizer has set different rates on the pass.
    """
    visit_type_key = (pass_type["card"] or {}).get("ticket", "")
    was_locked = visit_type_key in old_settings.locked
    is_locked = visit_type_key in new_settings.locked
    if is_locked != was_locked:
        pass_type = pass_type | {"needs_code": is_locked}
    membership = new_settings.pass_membership(visit_type_key)
    if membership != old_settings.pass_membership(visit_type_key):
        pass_type = pass_type | {"membership": membership}
    old_visit_type = old_settings.tickets.get(visit_type_key)
    new_visit_type = new_settings.tickets.get(visit_type_key)
    if (
        old_visit_type is None
        or new_visit_type is None
        or old_visit_type == new_visit_type
        or _tax_rates(old_visit_type) != _tax_rates(pass_type)
    ):
        return pass_type
    return pass_type | pass_tax(new_visit_type, pass_type["price"]["amount_minor"])


def _tax_rates(ticket_type: Mapping[str, Any]) -> set[float]:
    return {ticket_type["tax_percent"], *(part["tax_percent"] for part in ticket_type["tax_parts"])}
