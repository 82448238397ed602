"""Prepares what the templates of the console's Tickets page show.

The page lists a `RowView` for each ticket type, extra (add-on) and code, such as "Regular, €20, 12 of 100
sold". The organizer can open one of them in an `Editor`, which starts with a few inputs and offers more on
request. A letter gives each row's kind: `t` ticket type, `x` extra, `c` access code, `b` batch of codes.

A ticket type's price can rise in steps. Its `steps` are the earlier prices, such as an early-bird price, and
`last` is the final step, which also holds the type's settings.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple
from urllib.parse import quote

from veltrix.domain.events.event import Text
from veltrix.domain.identifiers import SERIES
from veltrix.domain.seats.hall import parse_hall
from veltrix.features.memberships.store import MembershipList
from veltrix.formats.formatting.refund_terms import discount_text
from veltrix.formats.formatting.venues import takes_online_seat
from veltrix.foundation.schemas.access_codes import AccessCodeOut
from veltrix.foundation.schemas.events import EventOut, TicketTypeOut
from veltrix.foundation.schemas.payment_methods import parse_discounts
from veltrix.pages.console.common.events import lacks_online_seats, online_keys_of, ticket_type_title
from veltrix.pages.console.common.navigation import public_url
from veltrix.pages.console.common.pages import Fields, Visitor
from veltrix.pages.console.common.ticket_types import (
    Code,
    SteppedTicketType,
    area_names,
    area_of,
    code_protected_keys,
    codes_of,
    currency_of,
    is_over,
    key_of,
    online_guests_cannot_pay,
    step_pool,
    ticket_limit,
    ticket_types,
    types_with_other_vat,
    vat_rate,
    venue_pool,
)
from veltrix.pages.console.tickets.form_parsing import Sales
from veltrix.pages.console.tickets.form_values import Row, day_before, percent_text
from veltrix.pages.console.tickets.row_actions import STEP_FIELDS
from veltrix.pages.kit.parts import Badge
from veltrix.pages.site.common.ticket_types import admits_text
from veltrix.ports.access import Scope

# The inputs that a row's form hides until they are used or requested: row letter → input → its form fields.
_OPTIONAL_INPUTS: Final[Mapping[str, Mapping[str, tuple[str, ...]]]] = {
    "t": {  # ticket type
        "summary": ("summary",),
        "seats": ("seats",),  # the type's own capacity
        "days": (),  # the days on which the ticket is valid
        "who": ("who",),  # who may buy: everybody, or only people with an access code
        "members": ("members", "per_member"),  # the required membership list
        "approval": ("approval",),
        "least": ("least",),  # the minimum price, if buyers choose what to pay
        "period": ("opens", "closes"),
        "tax": ("tax",),
        "part": ("part", "part_price", "part_tax"),  # a part of the price with its own tax rate
        "worth": ("worth",),  # the value above which a payment is a donation
    },
    "x": {  # extra
        "summary": ("summary",),
        "who": ("who",),
        "group": ("group",),  # a group of extras that exclude each other
        "for": (),  # the ticket types to which the row applies
        "period": ("opens", "closes"),
        "tax": ("tax",),
        "part": ("part", "part_price", "part_tax"),  # a part of the price with its own tax rate
        "worth": ("worth",),  # the value above which a payment is a donation
    },
    "c": {"for": (), "uses": ("uses",), "until": ("until",), "label": ("label",)},
    "b": {"for": (), "until": ("until",)},
}


@dataclass(frozen=True, slots=True)
class RowView:
    """A row for a ticket type, extra or code."""

    name: str
    """The row's id in links, such as `t-regular`."""
    key: str
    title: str
    detail: str
    sold: int
    """The number of sales, or of a code's uses."""
    most: int
    """The limit of `sold`, or 0 for none."""
    price: str = ""
    badges: list[Badge] = field(default_factory=list)
    is_off_sale: bool = False
    link: str = ""
    """For an access code, the event's URL with the code applied."""
    reserved: int = 0

    @property
    def taken(self) -> int:
        return self.sold + self.reserved


class Editor(NamedTuple):
    """The form of the row that is being edited."""

    letter: str
    prefix: str
    """The prefix of the row's field names, such as `t0.`."""
    row: RowView | None
    """The saved row, or None for a new row."""
    options: list[str]
    """The optional inputs that are shown."""
    more_options: list[str]
    """The optional inputs that the user can add."""
    steps: dict[str, bool]
    """Whether each earlier price step is shown, by its name, such as `s0`."""
    siblings: Fields
    """For a new row, the `key` fields of the existing rows of its kind, after which it is numbered."""
    tax: str
    """The VAT percentage to show in the form."""
    only: str
    """The key of the first selected ticket type, for a code that applies to a single type."""


class TicketsView:
    """The Tickets page of one event. Templates read the public attributes."""

    def __init__(
        self, visitor: Visitor, event: EventOut, sales: Sales, membership_lists: Sequence[MembershipList] = ()
    ) -> None:
        self._words: Mapping[str, Any] = visitor.text["tickets"]
        self._shows_codes = visitor.api.may(Scope.WRITE)
        self._fmt = visitor.fmt
        self._event = event
        self._sales = sales
        self._organizer_slug = visitor.organizer_slug
        # The optional inputs that do not apply to this event.
        self._unavailable_options = {"approval"} if event.series or event.id.startswith(SERIES) else set()
        if len(event.days) <= 1:
            self._unavailable_options.add("days")
        self.list_names = {each.id: each.name for each in membership_lists}
        if not membership_lists:
            self._unavailable_options.add("members")
        self._locked_keys = code_protected_keys(event)
        self.days = {
            day.key: self._fmt.day(event.actual(day.starts_at), event.time_zone, weekday=True, short=True)
            for day in event.days
        }
        self.areas = area_names(event, visitor.text["seating"]["areas"])
        self.lacks_online_seats = lacks_online_seats(event)
        self.may_add_online = self.lacks_online_seats or bool(online_keys_of(event))
        self.online_guests_cannot_pay = self.may_add_online and online_guests_cannot_pay(event)
        # Whether to offer the input that gives each day of the event its own capacity.
        self.may_limit_days = (
            event.status == "draft"
            and not event.hall
            and any(ticket_type.days for ticket_type in event.ticket_types)
            and not any(pool.key in self.days for pool in event.pools)
        )
        self._capacities = {pool.key: pool.capacity for pool in event.pools}
        self._custom_vat_keys = {ticket_type.key for ticket_type in types_with_other_vat(event)}
        self._codes = codes_of(event)
        types = ticket_types(event)
        self.deleted_keys = {ticket_type.key for ticket_type in types if self._is_deleted(ticket_type)}
        self._types = [ticket_type for ticket_type in types if ticket_type.key not in self.deleted_keys]
        self.names = {
            ticket_type.key: ticket_type_title(visitor, event, ticket_type.last) for ticket_type in types
        }
        # Whether any ticket type or extra can cost money.
        self.costs = any(ticket_type.may_cost for ticket_type in self._types)
        slot_type_keys = {key for item in event.programme if item.slots for key in item.slots.ticket_types}
        # Free extras that only serve to book a time slot are left out of the page's list of extras.
        self.free_slot_extras = slot_type_keys - {
            ticket_type.key for ticket_type in types if ticket_type.may_cost
        }
        self.rows = {
            "t": [
                self._ticket_row("t", ticket_type) for ticket_type in self._types if not ticket_type.is_extra
            ],
            "x": [self._ticket_row("x", ticket_type) for ticket_type in self._types if ticket_type.is_extra],
            **{
                letter: [self._code_row(letter, code, number) for number, code in enumerate(codes, 1)]
                for letter, codes in self._codes.items()
            },
        }

    def editor(self, form_row: Row, fields: Fields, faults: Collection[str]) -> Editor:
        """Return the editor for the open row, whose field values are `form_row`.

        An optional input is shown if it has a value or an error, or if the organizer has requested it.
        """
        letter = form_row.prefix[0]
        key = form_row.text("key")
        requested = form_row.text("options").split()
        checked_types = [name for name in self.names if form_row.text(f"for.{name}")]
        # The option `for` selects ticket types. A code for a single type uses the field `only` instead.
        needs_type_checkboxes = bool(checked_types) if letter == "x" else len(checked_types) > 1
        used_options = {"for"} if needs_type_checkboxes else set()
        if any(form_row.text(f"day.{day}") for day in self.days) or f"{form_row.prefix}days" in faults:
            used_options.add("days")
        if self._event.hall and parse_hall(self._event.hall).tables:  # tables are often sold as a whole
            used_options.add("admits")
        if self.lacks_online_seats and not key:  # the quantity becomes the number of online seats
            used_options.add("seats")
        has_own_vat = key in self._custom_vat_keys or "tax" in requested or f"{form_row.prefix}tax" in faults
        for option, field_names in _OPTIONAL_INPUTS[letter].items():
            if any(form_row.text(name) or form_row.prefix + name in faults for name in field_names):
                used_options.add(option)
        # The tax field also has a value when it merely repeats the event's VAT rate, which is no reason to
        # show it.
        used_options.discard("tax")
        if has_own_vat:
            used_options.add("tax")
        options = [
            option for option in _OPTIONAL_INPUTS[letter] if option in used_options or option in requested
        ]
        steps = {
            name: name in requested or any(step.text(part) for part in STEP_FIELDS)
            for step in form_row.rows("s")
            if (name := step.prefix.removeprefix(form_row.prefix).rstrip("."))
        }
        siblings = (
            {} if key else {f"{other.prefix}key": other.text("key") for other in Row(fields, {}).rows(letter)}
        )
        # A rate of 0 is formatted as an empty field, which must not fall back to the event's rate.
        default_tax = (
            "0" if key in self._custom_vat_keys else percent_text(vat_rate(self._event), form_row.language)
        )
        return Editor(
            letter=letter,
            prefix=form_row.prefix,
            row=next((view for view in self.rows[letter] if view.key == key), None),
            options=options,
            more_options=[
                *(["step"] if letter == "t" else []),
                *(
                    name
                    for name in _OPTIONAL_INPUTS[letter]
                    if name not in options and name not in self._unavailable_options
                ),
            ],
            steps=steps,
            siblings={name: text for name, text in siblings.items() if text},
            tax=form_row.text("tax") or default_tax,
            only=next(iter(checked_types), ""),
        )

    def pools(self, fields: Fields) -> dict[str, str]:
        """The labels of the shared capacities, by the prefix of their fields."""
        has_online_seats = any(takes_online_seat(ticket_type.last.pools) for ticket_type in self._types)
        labels = {}
        for row in Row(fields, {}).rows("p"):
            pool = row.text("key")
            type_names = [
                self.names[ticket_type.key] for ticket_type in self._types if pool in ticket_type.last.pools
            ]
            is_for_all = pool == venue_pool(self._event) and not has_online_seats
            names = self._words["all_tickets"] if is_for_all else ", ".join(type_names) or pool
            labels[row.prefix] = self.days.get(pool, names)
        return labels

    @property
    def vat(self) -> str:
        rate = vat_rate(self._event)
        return str(
            self._words["vat_included"].format(rate=self._percent(rate)) if rate else self._words["no_vat"]
        )

    @property
    def discounts(self) -> str:
        return " · ".join(
            discount_text(
                discount,
                [row.title for row in self.rows["t"] if row.key in discount.ticket_types],
                self._fmt.language,
            )
            for discount in parse_discounts(self._event.quantity_discounts)
        )

    @property
    def limits(self) -> str:
        event, words = self._event, self._words
        parts = [words["per_order"].format(count=event.tickets_per_registration)]
        if event.tickets_per_person:
            parts.append(words["per_person"].format(count=event.tickets_per_person))
        if event.one_per_email:
            parts.append(words["one_order"])
        return ", ".join(parts)

    def _ticket_row(self, letter: str, ticket_type: SteppedTicketType) -> RowView:
        """Build the row of a ticket type or extra.

        Limits count seats, so a group ticket divides them.
        """
        final_step = ticket_type.last
        figures = [self._sales.figures[key] for key in ticket_type.keys if key in self._sales.figures]
        return RowView(
            name=f"{letter}-{ticket_type.key}",
            key=ticket_type.key,
            title=self.names[ticket_type.key],
            detail=" · ".join(self._details(ticket_type)),
            sold=sum(step.sold for step in figures),
            reserved=sum(step.reserved for step in figures),
            most=ticket_limit(self._event, ticket_type, self._types) // ticket_type.item_count,
            price=self._price(final_step),
            badges=list(self._badges(ticket_type)),
            is_off_sale=is_over(final_step.closes_at, self._fmt.now_ms),
        )

    def _badges(self, ticket_type: SteppedTicketType) -> Iterator[Badge]:
        if membership := ticket_type.last.membership:
            if membership.list_id in self.list_names:
                yield Badge(
                    self._words["badge_members"].format(name=self.list_names[membership.list_id]), "plain"
                )
            else:
                yield Badge(self._words["list_deleted"])
        if ticket_type.last.needs_approval:
            yield Badge(self._words["badge_approval"], "plain")
        if is_over(ticket_type.last.closes_at, self._fmt.now_ms):
            yield Badge(self._words["badge_off"], "plain")
        elif ticket_type.last.hidden or ticket_type.key in self._locked_keys:
            codes = [code for codes in self._codes.values() for code in codes]
            # Warn if no code unlocks the type. A locking code that lists no types applies to all of them.
            has_code = any(
                ticket_type.key in code.ticket_types or (code.locks and not code.ticket_types)
                for code in codes
            )
            yield (
                Badge(self._words["badge_code"], "plain") if has_code else Badge(self._words["badge_no_code"])
            )

    def _price(self, step: TicketTypeOut) -> str:
        currency = step.price.currency
        if step.minimum_minor is None:
            return self._fmt.price(step.price.amount_minor, currency)
        minimum = self._fmt.money(step.minimum_minor, currency)
        return str(self._words["price_from" if step.minimum_minor else "price_open"].format(least=minimum))

    def _details(self, ticket_type: SteppedTicketType) -> Iterator[str]:
        words = self._words
        final_step = ticket_type.last
        fmt = self._fmt
        zone = self._event.time_zone
        if final_step.summary:
            yield Text(final_step.summary.default, final_step.summary.values).best(fmt.language)
        if final_step.admits != 1:
            yield admits_text(final_step.admits, fmt.language)
        if len(self.areas) > 1 and (area := self.areas.get(area_of(self._event, ticket_type))):
            yield words["in_area"].format(area=area)
        if final_step.days:
            yield ", ".join(self.days[key] for key in final_step.days)
        for step in ticket_type.steps:
            if not is_over(step.closes_at, fmt.now_ms):
                end_conditions = [fmt.deadline(step.closes_at, zone)] if step.closes_at else []
                if pool := step_pool(step, final_step):
                    end_conditions.append(
                        words["first"].format(count=self._capacities[pool] // ticket_type.item_count)
                    )
                yield f"{self._price(step)} {words['or'].join(end_conditions)}".strip()
        if final_step.opens_at and not is_over(final_step.opens_at, fmt.now_ms):
            yield words["sale_starts"].format(time=fmt.when(final_step.opens_at, zone, short=True))
        if final_step.closes_at and not is_over(final_step.closes_at, fmt.now_ms):
            yield fmt.deadline(final_step.closes_at, zone)
        alternatives = sum(other.last.group == final_step.group for other in self._types)
        if final_step.group and alternatives > 1:
            yield words["one_of"].format(count=alternatives)
        if names := self._names_of(final_step.addon_to or ()):
            yield words["goes_with"].format(tickets=names)
        if ticket_type.key in self._custom_vat_keys:
            rate = final_step.tax_percent
            yield words["own_vat"].format(rate=self._percent(rate)) if rate else words["no_vat"]

    def _code_row(self, letter: str, code: Code, number: int) -> RowView:
        text = (code.code or "") if isinstance(code, AccessCodeOut) and self._shows_codes else ""
        details = [code.label if text else "", self._describe_code_effect(code)]
        if code.closes_at:
            day = self._fmt.day(day_before(code.closes_at, self._event.time_zone), self._event.time_zone)
            details.append(self._words["until_day"].format(day=day))
        unnamed = self._words["code_named" if letter == "c" else "batch_named"].format(number=number)
        return RowView(
            name=f"{letter}-{key_of(code)}",
            key=key_of(code),
            title=text or code.label or unnamed,
            detail=" · ".join(filter(None, details)),
            sold=code.used or 0,
            most=(code.uses or 0) if isinstance(code, AccessCodeOut) else code.count,
            link=link_with_code(self._event, self._organizer_slug, text) if text else "",
        )

    def _describe_code_effect(self, code: Code) -> str:
        words = self._words
        discount = code.discount
        currency = currency_of(self._event)
        targets = self._names_of(code.ticket_types) or words["everything"]
        if discount is None:
            locked = self._locked_keys | {
                ticket_type.key for ticket_type in self._types if ticket_type.last.hidden
            }
            unlocked = targets if code.locks else self._names_of(locked & {*code.ticket_types})
            return str(words["unlocks"].format(what=unlocked) if unlocked else words["kind_none"])
        has_groups = any(ticket_type.admits > 1 for ticket_type in self._event.ticket_types)
        if discount.skips_groups and has_groups and not code.ticket_types:
            targets = words["everything_but_groups"]
        if discount.percent is not None:
            return str(words["discount"].format(what=targets, value=self._percent(discount.percent)))
        if discount.amount_minor is not None:
            return str(
                words["discount"].format(what=targets, value=self._fmt.money(discount.amount_minor, currency))
            )
        price = self._fmt.money(discount.price_minor or 0, currency)
        return str(
            words["fixed_price" if discount.price_minor else "for_free"].format(what=targets, value=price)
        )

    def _names_of(self, keys: Collection[str]) -> str:
        return ", ".join(name for key, name in self.names.items() if key in keys)

    def _percent(self, percent: float) -> str:
        return percent_text(percent, self._fmt.language) or "0"

    def _is_deleted(self, ticket_type: SteppedTicketType) -> bool:
        """Whether a ticket type counts as deleted: hidden, off sale and without tickets.

        A published type cannot be removed from the event, so deleting leaves it in this state.
        """
        final_step = ticket_type.last
        removed = (
            final_step.hidden and final_step.needs_code and is_over(final_step.closes_at, self._fmt.now_ms)
        )
        return removed and not any(self._sales.taken_or_waitlisted.get(key) for key in ticket_type.keys)


def link_with_code(event: EventOut, organizer_slug: str, code: str) -> str:
    return f"{public_url(event, organizer_slug)}?code={quote(code, safe='')}"
