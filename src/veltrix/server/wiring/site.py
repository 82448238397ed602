"""Constructs the handlers of the guests' pages."""

from __future__ import annotations

from veltrix.commands.booked_occurrences import DatesTogether
from veltrix.encoding.encryption import AddressHashes
from veltrix.server.wiring.features import Features
from veltrix.server.wiring.foundation import Foundation
from veltrix.site.common.pages import Pages
from veltrix.site.event.embedding import EmbeddedPages
from veltrix.site.event.event_list import EventLists
from veltrix.site.event.event_page import EventPages
from veltrix.site.event.event_previews import EventPreviews
from veltrix.site.event.queue_page import RushPages
from veltrix.site.event.series_page import SeriesPages
from veltrix.site.registration.attendee_bounces import FriendPages, UnreachedFriends
from veltrix.site.registration.door_pay_page import DoorPayPages
from veltrix.site.registration.edit_page import EditPage
from veltrix.site.registration.email_change import AddressChanges
from veltrix.site.registration.invoice_pages import InvoicePages, InvoicePart
from veltrix.site.registration.mail_preferences import PreferencePages
from veltrix.site.registration.pay_page import PayPages, PracticePages
from veltrix.site.registration.refund_page import RefundPages
from veltrix.site.registration.refund_status import RefundStatus
from veltrix.site.registration.registration_page import Part, RegistrationPages
from veltrix.site.registration.transfer_page import OfferPages
from veltrix.site.registration.transferred_payments import GivenMoney
from veltrix.site.series.booking_page import BookingPages, BookingPart
from veltrix.site.series.pass_page import CardPages, PassPart
from veltrix.site.series.rebooking_page import DatePages, RebookingPart
from veltrix.site.tickets.apple_wallet_service import AppleService
from veltrix.site.tickets.my_tickets import MyTickets
from veltrix.site.tickets.resend_tickets import TicketsAgain
from veltrix.site.tickets.ticket_files import TicketFiles
from veltrix.site.tickets.ticket_page import TicketPage
from veltrix.site.tickets.valid_tickets import HeldTickets


def site_handlers(base: Foundation, features: Features, pages: Pages) -> list[object]:
    """The pages that need no notification."""
    core = base.core
    refunds = RefundStatus(base.payment_records, DatesTogether(core))
    rebooking = RebookingPart(core, pages, features.series.rebooking, refunds)
    friends = UnreachedFriends(core)
    passes = PassPart(core, pages, base.series_store, features.series.pass_operations)
    parts: dict[str, Part] = {
        "card": passes.part,
        "of_card": passes.of_visit,
        "other_dates": rebooking.part,
        "money_back": rebooking.money_part,
        "together": BookingPart(core, pages, features.online_payments.purchases).together,
        "unreached": friends.unreached,
        "refund_failed": refunds.refund_failed,
        "given": GivenMoney(core, pages, base.payment_records).said,
        "invoices": InvoicePart(pages, features.invoices).part,
    }
    own_page = RegistrationPages(
        core, pages, features.registrations.actions, features.online_payments, refunds, parts
    )
    return [
        pages,
        *_event_pages(base, features, pages),
        *_registration_pages(base, features, pages, own_page, friends),
        *_series_pages(base, features, pages, own_page, rebooking),
        *_ticket_pages(base, features, pages),
    ]


def _event_pages(base: Foundation, features: Features, pages: Pages) -> list[object]:
    """The pages before registering."""
    core, registrations = base.core, features.registrations
    lists = EventLists(core, pages, features.websites, SeriesPages(core, pages, base.series_store))
    events = EventPages(
        core, registrations.register, pages, lists, features.invoices.details, base.payment_accounts
    )
    return [
        lists,
        events,
        EmbeddedPages(pages, events),
        EventPreviews(core, pages, events),
        RushPages(core, registrations.register, registrations.queue_positions, base.hub),
    ]


def _registration_pages(
    base: Foundation, features: Features, pages: Pages, own_page: RegistrationPages, friends: UnreachedFriends
) -> list[object]:
    """A registration's page and its forms."""
    core, actions, payments = base.core, features.registrations.actions, features.online_payments
    pay_pages = PayPages(pages, actions, own_page, payments)
    return [
        own_page,
        OfferPages(core, pages, actions, own_page),
        RefundPages(core, pages, own_page),
        EditPage(core, pages, actions, features.corrections),
        FriendPages(core, pages, own_page, features.corrections, friends),
        pay_pages,
        DoorPayPages(core, pages, actions, pay_pages, payments),
        PracticePages(pages, base.practice),
        InvoicePages(pages, actions, own_page, features.invoices),
    ]


def _series_pages(
    base: Foundation, features: Features, pages: Pages, own_page: RegistrationPages, rebooking: RebookingPart
) -> list[object]:
    """Rebooking, bookings and passes."""
    core, actions, series = base.core, features.registrations.actions, features.series
    occurrences = SeriesPages(core, pages, base.series_store)
    return [
        DatePages(core, pages, actions, own_page, series.rebooking, rebooking),
        BookingPages(
            core,
            pages,
            own_page,
            occurrences,
            series.booking_operations,
            features.invoices.details,
            series.booking_actions,
            base.payment_accounts,
        ),
        CardPages(core, pages, actions, own_page, series.pass_operations, features.mails.letters),
    ]


def _ticket_pages(base: Foundation, features: Features, pages: Pages) -> list[object]:
    core = base.core
    tickets = HeldTickets(core, pages, features.registrations.actions)
    return [
        TicketPage(core, pages, tickets),
        TicketFiles(core, pages, tickets, base.isolation, features.wallet_updates),
        AppleService(core, features.wallet_updates),
    ]


def preference_pages(base: Foundation, features: Features, pages: Pages) -> list[object]:
    """Choosing which mails to get, and getting tickets again."""
    core, notification = base.core, base.core.notification
    if notification is None:
        return []
    actions, hashes = features.registrations.actions, AddressHashes.under(core.signer.secret)
    resending = TicketsAgain(core, notification, pages, actions)
    return [PreferencePages(core, notification, hashes, pages, actions, resending), resending]


def address_pages(base: Foundation, features: Features, pages: Pages) -> list[object]:
    """The pages that mail a link to an address: changing it, and finding its tickets."""
    core, notification, letters = base.core, base.core.notification, features.mails.letters
    if notification is None or notification.previews is None or letters is None:
        return []
    actions = features.registrations.actions
    return [
        AddressChanges(core, pages, actions, features.corrections, letters, notification.secret_key),
        MyTickets(core, pages, letters),
    ]
