"""Summary rows and dialogs for the settings that only a series (a recurring event) has.

For a weekly yoga class, for example, the organizer decides here whether people book single occurrences or the
whole course, until when they may rebook, whether a ten-visit pass is on sale, and when to be warned about too
few bookings.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final, NamedTuple

import msgspec
from markupsafe import Markup

from veltrix.domain.events.event import Text
from veltrix.features.series.passes.sales import PassSaleOut
from veltrix.features.series.schemas import SeriesOut
from veltrix.features.series.slugs import series_path
from veltrix.formats.formatting.number_parsing import parse_count
from veltrix.formats.formatting.qr_codes import qr_code
from veltrix.foundation.schemas.events import TicketTypeOut
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.course_prices import events_of_course, prices_for
from veltrix.pages.console.common.forms import price_of
from veltrix.pages.console.common.pages import (
    Fields,
    PageGroup,
    Visitor,
    console_form,
    console_page,
    on_problem,
)
from veltrix.pages.console.common.source_links import source_link
from veltrix.pages.console.common.whole_series import WholeSeries
from veltrix.ports.access import Scope

_REBOOKING_HOURS: Final = (2, 12, 24, 48, 72, 168)
"""The suggested rebooking deadlines, in hours before the start."""
_HOURS_PER_DAY: Final = 24
_DEFAULT_WARNING_DAYS: Final = "3"
_OPTIONS: Final = ("booking", "warning", "passes", "dissolve")
"""The names of the dialogs, as they appear in URLs."""


class Setting(NamedTuple):
    """A summary row, whose link opens a dialog or, if `dialog` is false, a tab."""

    label: str
    value: str
    href: str
    dialog: bool = True


class SeriesOptionPages(PageGroup):
    @console_page("GET", "/series/{series}/options/{option}", "seriesOption", Scope.WRITE)
    async def edit(self, visitor: Visitor) -> HttpResponse:
        whole_series = await visitor.enter_series()
        return await _dialog(
            visitor, whole_series, visitor.request.params["option"], _fields_of(whole_series.series)
        )

    @console_form("/series/{series}/options/{option}", "saveSeriesOption", Scope.WRITE)
    async def save(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        whole_series = await visitor.enter_series()
        with on_problem(_dialog, visitor, whole_series, visitor.request.params["option"], fields):
            await visitor.api.patch(whole_series.api_path, options_body(fields))
        return visitor.redirect(whole_series.path, "saved")

    @console_form("/series/{series}", "seriesAction", Scope.WRITE)
    async def act(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Dissolve the series into independent events, or put a multi-visit pass on sale."""
        whole_series = await visitor.enter_series()
        if fields.get("action") == "dissolve":
            await visitor.api.delete(whole_series.api_path)
            return visitor.redirect("/console", "series_dissolved")
        if fields.get("action") != "card":  # the API's name for a pass
            raise Problem("not_found")
        offer = {name: parse_count(fields.get(name, "")) for name in ("visits", "months")}
        body = offer | {"price": price_of(fields, "price"), "ticket": fields.get("ticket") or None}
        with on_problem(_dialog, visitor, whole_series, "passes", fields):
            path = f"{whole_series.api_path}/cards"
            pass_sale = await visitor.api.call(PassSaleOut, "POST", path, body, key=fields.get("key", ""))
        return visitor.redirect(whole_series.path, "card_offered" if pass_sale.open else "card_saved")

    @console_page("GET", "/series/{series}/share", "shareSeries", Scope.READ)
    async def share(self, visitor: Visitor) -> HttpResponse:
        whole_series = await visitor.enter_series()
        return self._share(visitor, whole_series, {"slug": whole_series.series.slug or ""})

    @console_form("/series/{series}/share", "saveSeriesAddress", Scope.WRITE)
    async def save_address(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        whole_series = await visitor.enter_series()
        with on_problem(self._share, visitor, whole_series, fields):
            await visitor.api.patch(
                whole_series.api_path, {"slug": "-".join(fields.get("slug", "").lower().split())}
            )
        return visitor.redirect(whole_series.path, "saved")

    def _share(
        self, visitor: Visitor, whole_series: WholeSeries, fields: Fields, problem: Problem | None = None
    ) -> HttpResponse:
        series = whole_series.series
        path = series_path(visitor.organizer_slug, series.id, series.slug or "")
        url = self.console.settings.current.base_url + path
        link = source_link(visitor, url)
        return visitor.page(
            "series_share.html",
            problem,
            back=whole_series.path,
            url=url,
            source_link=link,
            model=whole_series.model,
            code=Markup(qr_code(link.url or url).svg()),  # noqa: S704 - contains no user input
            fields=fields,
            faults=_faults(visitor, problem),
        )


def options_body(fields: Fields) -> dict[str, Any]:
    """Convert the submitted options to a request body. An absent field leaves its option unchanged."""
    body: dict[str, Any] = {name: bool(fields[name]) for name in ("open", "only_together") if name in fields}
    # The rebooking deadline. An empty field turns rebooking off.
    if (hours := fields.get("changeable_until")) is not None:
        body["changeable_until"] = parse_count(hours) if hours else None
    # Warn if fewer than `people` have booked `days` before an occurrence. An empty `people` turns this off.
    if (people := fields.get("people")) is not None:
        days = parse_count(fields.get("days", "").strip() or _DEFAULT_WARNING_DAYS)
        body["warn"] = {"people": parse_count(people), "days": days} if people.strip() else None
    return body


async def settings_of(visitor: Visitor, whole_series: WholeSeries, pass_sale: PassSaleOut) -> list[Setting]:
    """Return the summary rows of the settings that apply to all occurrences."""
    series, words, fmt = whole_series.series, visitor.text["series"], visitor.fmt
    settings = [
        Setting(words["repeats"], whole_series.describe(visitor.language), f"{whole_series.path}/calendar")
    ]
    options_path = f"{whole_series.path}/options"
    offers = ", ".join(_pass_offers(visitor, whole_series, pass_sale))
    # `pass_sale.event` is the event that sells the passes. It is None until a pass is first offered.
    passes = Setting(words["passes"], offers or words["no_passes"], f"{options_path}/passes")
    # `model` is the occurrence whose time and prices stand for the series. It is None if no occurrence can
    # still be edited.
    if whole_series.model is None:
        return [*settings, passes] if pass_sale.event else settings
    # An event's pages edit the whole series when they are given the series' id.
    event_pages_path = f"/console/events/{series.id}"
    hours = fmt.hours(whole_series.model.starts_at, whole_series.model.ends_at, series.time_zone)
    warn = series.warn
    settings += [
        Setting(words["time"], hours, f"{event_pages_path}/settings/time"),
        Setting(
            words["price"], await _prices(visitor, whole_series), f"{event_pages_path}/tickets", dialog=False
        ),
        *([passes] if pass_sale.event or not series.only_together else []),  # a course gets no new passes
        Setting(words["booking"], _describe_booking_rules(visitor, series), f"{options_path}/booking"),
        Setting(
            words["warning"],
            words["warns"].format(people=warn.people, count=warn.days) if warn else words["off"],
            f"{options_path}/warning",
        ),
    ]
    return settings


async def _prices(visitor: Visitor, whole_series: WholeSeries) -> str:
    """List the prices of one occurrence, or the totals of a course, whose occurrences sell
    `only_together`.
    """
    if whole_series.series.only_together:
        course = list((await events_of_course(visitor, whole_series.series.id)).values())
        if course and (totals := prices_for(visitor, course)):
            return ", ".join(totals)
    prices = sorted(
        {
            (ticket_type.price.amount_minor, ticket_type.price.currency)
            for ticket_type in _admission_types(whole_series)
        }
    )
    return " · ".join(visitor.fmt.price(*price) for price in prices)


def _describe_booking_rules(visitor: Visitor, series: SeriesOut) -> str:
    words = visitor.text["series"]
    if series.only_together:
        return str(words["as_course"])
    if series.changeable_until is None:
        return str(words["no_rebooking"])
    return str(words["rebooking_until"].format(deadline=_deadline(visitor, series.changeable_until)))


def _deadline(visitor: Visitor, hours: int) -> str:
    words = visitor.text["series"]
    if hours > _HOURS_PER_DAY and hours % _HOURS_PER_DAY == 0:
        return str(words["days_before"].format(count=hours // _HOURS_PER_DAY))
    return str(words["hours_before"].format(count=hours))


def _admission_types(whole_series: WholeSeries) -> list[TicketTypeOut]:
    """Return the ticket types that admit people, unlike add-ons and donations."""
    if not whole_series.model:
        return []
    return [ticket_type for ticket_type in whole_series.model.ticket_types if ticket_type.is_for_people]


def _title(visitor: Visitor, ticket_type: TicketTypeOut) -> str:
    return Text(**msgspec.structs.asdict(ticket_type.title)).best(visitor.language)


def _pass_offers(visitor: Visitor, whole_series: WholeSeries, pass_sale: PassSaleOut) -> Iterator[str]:
    titles = {ticket_type.key: _title(visitor, ticket_type) for ticket_type in _admission_types(whole_series)}
    for offer in pass_sale.offers:
        price = visitor.fmt.price(offer.price.amount_minor, offer.price.currency)
        text = visitor.text["series"]["pass_offer"].format(count=offer.visits, price=price)
        if len(titles) > 1 and offer.visit_ticket_type in titles:
            text += f" ({titles[offer.visit_ticket_type]})"
        yield text


def _fields_of(series: SeriesOut) -> Fields:
    return {
        "open": "1" if series.open else "",
        "only_together": "1" if series.only_together else "",
        "changeable_until": "" if series.changeable_until is None else str(series.changeable_until),
        "people": str(series.warn.people) if series.warn else "",
        "days": str(series.warn.days) if series.warn else _DEFAULT_WARNING_DAYS,
        # The suggestion for a new pass.
        "visits": "10",
        "months": "12",
    }


def _faults(visitor: Visitor, problem: Problem | None) -> dict[str, str]:
    """Return the API's errors by form field: `/warn/days` becomes `days`, `/price/amount_minor` `price`."""
    faults = visitor.faults(problem)
    return {
        pointer.removeprefix("/warn").strip("/").partition("/")[0]: text for pointer, text in faults.items()
    }


async def _dialog(
    visitor: Visitor, whole_series: WholeSeries, option: str, fields: Fields, problem: Problem | None = None
) -> HttpResponse:
    if option not in _OPTIONS:
        raise Problem("not_found")
    series = whole_series.series
    ticket_types = _admission_types(whole_series)
    pass_sale = await visitor.api.read(PassSaleOut, f"{whole_series.api_path}/cards")
    current_hours = () if series.changeable_until is None else (series.changeable_until,)
    hours = sorted({*_REBOOKING_HOURS, *current_hours})
    return visitor.page(
        "series_option.html",
        problem,
        option=option,
        back=whole_series.path,
        series=series,
        sale=pass_sale,
        offers=list(zip(_pass_offers(visitor, whole_series, pass_sale), pass_sale.offers, strict=True)),
        # A course has no passes, because its occurrences cannot be booked separately.
        tickets=[
            (ticket_type.key, _title(visitor, ticket_type))
            for ticket_type in ticket_types
            if not series.only_together
        ],
        currency=ticket_types[0].price.currency if ticket_types else "",
        deadlines=[(number, _deadline(visitor, number)) for number in hours],
        fields=fields,
        faults=_faults(visitor, problem),
        key=fields.get("key") or visitor.new_key(),
    )
