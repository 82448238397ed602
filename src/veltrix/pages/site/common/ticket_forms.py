"""Builds the view model of each ticket's section in the order form: add-ons, price input and questions."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from veltrix.pages.site.common.event_view import EventPageView
from veltrix.pages.site.common.forms import addon_field, addons_chosen
from veltrix.pages.site.common.slot_picker import SlotGroup
from veltrix.pages.site.common.ticket_types import ON_SALE, PriceChoice, TicketTypeView


class TicketForm(NamedTuple):
    """One ticket's section of the order form."""

    ticket_type: str
    """The key of the ticket type."""
    title: str
    addons: tuple[TicketTypeView, ...] = ()
    """The selected add-ons."""
    offered: tuple[str, ...] = ()
    """The keys of the add-ons that can be changed here. Other selected add-ons become hidden fields."""
    choice: PriceChoice | None = None
    """The price input of a pay-what-you-want ticket."""
    asks: bool = False
    """Whether the section has anything to choose or answer."""
    later: bool = False
    """Whether the attendee will answer the questions later."""
    slot_groups: Sequence[SlotGroup] = ()
    timed: Sequence[str] = ()
    """The keys of the add-ons whose slots are chosen."""
    is_beyond_code: bool = False
    """Whether the other tickets of the order use up the access code."""
    is_donation: bool = False

    def price_of(self, addon: TicketTypeView) -> str:
        """Return the add-on's formatted price, undiscounted if the access code does not cover this ticket."""
        # `before` is the price before the discount, or empty if there is no discount.
        return (self.is_beyond_code and addon.before) or addon.price

    @property
    def chosen(self) -> tuple[str, ...]:
        return self.ticket_type, *(addon.key for addon in self.addons), *self.timed

    def hidden_fields(self, index: int) -> dict[str, str]:
        # The field names of the first ticket start with "s0.", those of the second with "s1.", and so on.
        fixed = (addon for addon in self.addons if addon.key not in self.offered)
        return {f"s{index}.category": self.ticket_type} | {
            addon_field(index, addon.key, addon.group): addon.key for addon in fixed
        }


def ticket_form(
    values: Mapping[str, str],
    index: int,
    type_key: str,
    page_view: EventPageView,
    *,
    offers_addons: bool,
    is_beyond_code: bool,
    is_included: bool,
) -> TicketForm:
    """Build one ticket's form. `is_included` marks a group member covered by the group's price."""
    ticket_type = next((candidate for candidate in page_view.orderable if candidate.key == type_key), None)
    if ticket_type is None:
        return TicketForm("", "")
    choice = None if is_included else ticket_type.choice
    if not ticket_type.admits:  # a type that admits nobody is a donation
        return TicketForm(type_key, ticket_type.title, choice=choice, asks=bool(choice), is_donation=True)
    fitting = [addon for addon in page_view.addons if addon.fits(type_key) and addon.offer in ON_SALE]
    chosen = addons_chosen(values, index, fitting)
    offered = tuple(addon.key for addon in fitting) if offers_addons else ()
    # An invitee's further tickets are for companions. Their sections always ask something, as do all sections
    # if the event wants each attendee's name (`page_view.names`).
    is_companion = index > 0 and "invitation" in values
    has_questions = any(question.is_asked((type_key, *chosen)) for question in page_view.ticket_questions)
    return TicketForm(
        type_key,
        ticket_type.title,
        tuple(addon for addon in fitting if addon.key in chosen),
        offered,
        choice,
        asks=bool(choice or offered or page_view.names or is_companion or has_questions),
        later=bool(values.get(f"s{index}.later")),
        is_beyond_code=is_beyond_code,
    )
