"""Constructs the handlers of the public pages for visitors, buyers and attendees.

`base` holds the shared infrastructure, `features` the shared services, and `pages` renders HTML.
"""

from __future__ import annotations

from veltrix.features.printing.certificates import certified_tickets
from veltrix.pages.site.common.announcements import HolderAnnouncements
from veltrix.pages.site.common.pages import Pages
from veltrix.pages.site.common.transferred_tickets import TransferredTickets
from veltrix.pages.site.event.code_checks import CodeChecks
from veltrix.pages.site.event.draw_page import DrawPages
from veltrix.pages.site.event.embedding import EmbeddedPages
from veltrix.pages.site.event.event_list import PublicEventListPages
from veltrix.pages.site.event.event_page import EventPages
from veltrix.pages.site.event.event_previews import EventPreviewOperations
from veltrix.pages.site.event.event_views import EventViews
from veltrix.pages.site.event.form_orders import FormOrders
from veltrix.pages.site.event.legal_page import LegalPages
from veltrix.pages.site.event.member_checks import MemberChecks
from veltrix.pages.site.event.preloading import EventPreloader
from veltrix.pages.site.event.queue_page import QueuedRegistrationOperations
from veltrix.pages.site.event.reservations import Reservations
from veltrix.pages.site.event.series_page import SeriesPages
from veltrix.pages.site.registration.added_questions import AddedQuestions
from veltrix.pages.site.registration.attendee_bounces import AttendeeBouncePages, BouncedAttendeesSection
from veltrix.pages.site.registration.checkout_redirect import CheckoutRedirect
from veltrix.pages.site.registration.companions import CompanionSection
from veltrix.pages.site.registration.door_pay_page import DoorPayPages
from veltrix.pages.site.registration.edit_page import EditRegistrationPages
from veltrix.pages.site.registration.email_change import AddressProofs, EmailChangeOperations
from veltrix.pages.site.registration.invitation_page import InvitationPages
from veltrix.pages.site.registration.invoice_pages import InvoicePages, InvoicePart
from veltrix.pages.site.registration.mail_preferences import MailPreferencePages
from veltrix.pages.site.registration.pay_page import PayPages, SimulatedCheckoutPages
from veltrix.pages.site.registration.refund_form import RefundFormLoader
from veltrix.pages.site.registration.refund_page import RefundAccountPages
from veltrix.pages.site.registration.refund_status import RefundStatus
from veltrix.pages.site.registration.registration_page import (
    RegistrationPages,
    RegistrationRenderer,
    RegistrationViewLoader,
    SectionLoader,
)
from veltrix.pages.site.registration.seat_page import SeatChoicePages
from veltrix.pages.site.registration.slot_page import SlotChoicePages
from veltrix.pages.site.registration.transfer_page import TicketTransferPages
from veltrix.pages.site.series.booking_page import BookingPages
from veltrix.pages.site.series.booking_section import BookingSection
from veltrix.pages.site.series.pass_page import PassPages, PassSections
from veltrix.pages.site.series.rebooking_page import RebookingPages, RebookingSections
from veltrix.pages.site.series.visit_page import VisitPages
from veltrix.pages.site.tickets.apple_wallet_service import AppleWalletOperations
from veltrix.pages.site.tickets.mailbox_tickets import MailboxTicketsOperations
from veltrix.pages.site.tickets.my_tickets import MyTicketsOperations
from veltrix.pages.site.tickets.resend_tickets import ResendTicketsOperations
from veltrix.pages.site.tickets.ticket_files import TicketDownloads
from veltrix.pages.site.tickets.ticket_finder import TicketFinder
from veltrix.pages.site.tickets.ticket_page import TicketPage
from veltrix.pages.site.tickets.valid_tickets import ValidTicketLoader
from veltrix.services.registration.wiring.features import Features
from veltrix.services.registration.wiring.foundation import Foundation


def page_renderer(base: Foundation, features: Features) -> Pages:
    return Pages(
        base.ports.clock,
        base.settings,
        base.signer,
        base.submitter,
        base.stores.brandings,
        base.stores.presentations,
        features.registrations.decisions,
        features.registrations.actions,
        base.mail_states,
        features.answer_files.uploads,
    )


def series_pages(base: Foundation, pages: Pages) -> SeriesPages:
    ports, stores = base.ports, base.stores
    return SeriesPages(ports.queries, ports.clock, base.links, pages, stores.series, stores.follow_settings)


class PublicEvents:
    """The event lists and views for public pages, and the worker that preloads them."""

    def __init__(self, base: Foundation, features: Features, pages: Pages) -> None:
        ports = base.ports
        self.lists = PublicEventListPages(
            ports.queries,
            ports.clock,
            base.settings,
            base.links,
            base.stores.brandings,
            pages,
            features.websites,
            series_pages(base, pages),
            base.stores.follow_settings,
        )
        self.views = EventViews(
            ports.queries, ports.clock, base.stores.series, pages, self.lists, features.invoices.details,
            base.stores.payment_accounts, base.stores.follow_settings, )  # fmt: skip
        self.preloader = EventPreloader(ports, base.event_cache, self.views, self.lists)


def site_handlers(
    base: Foundation, features: Features, pages: Pages, public_events: PublicEvents
) -> list[object]:
    """Construct the page handlers, except those of `preference_pages` and `address_pages`."""
    refunds = RefundStatus(base.stores.payments, base.booked_occurrences)
    rebooking = RebookingSections(
        base.ports.vault,
        base.signer,
        base.event_cache,
        pages,
        features.series.rebooking,
        refunds,
        base.booked_occurrences,
    )
    bounced_attendees = BouncedAttendeesSection(base.ports.vault, base.deliverability)
    invitations = features.registrations.invitation_links
    companions = CompanionSection(base.ports.queries, pages, invitations)
    passes = _pass_sections(base, features, pages)
    # The keys are template variables. `together` is a multi-date booking.
    section_loaders: dict[str, SectionLoader] = {
        "own_pass": passes.pass_section,
        "gift_withdrawal": passes.gift_withdrawal,
        "visit_pass": passes.pass_link_for_visit,
        "other_dates": rebooking.rebooking_section,
        "money_back": rebooking.refund_section,
        "together": BookingSection(
            base.ports.clock,
            base.ports.vault,
            base.signer,
            base.stores.series,
            base.booked_occurrences,
            pages,
            features.online_payments.purchases,
        ).build_view,
        "by_transfer": _reservations(base, features).bank_transfer_checkout_path,
        "companion_tickets": companions.tickets,
        "unreached": bounced_attendees.bounced_attendees,
        "refund_failed": refunds.refund_failed,
        "certificates": lambda _, access: certified_tickets(features.print_designs, access),
        "invoices": InvoicePart(pages, features.invoices).part,
    }
    renderer = RegistrationRenderer(
        base.settings,
        base.deliverability,
        pages,
        _view_loader(base, refunds),
        _transferred_tickets(base),
        RefundFormLoader(base.refund_accounts, base.booked_occurrences),
        section_loaders,
        _announcements(base, features),
    )
    return [
        pages,
        *_event_pages(base, features, pages, public_events, renderer),
        *_registration_pages(base, features, pages, renderer, bounced_attendees),
        *_rebooking_and_pass_pages(base, features, pages, renderer, rebooking),
        *_ticket_pages(base, features, pages),
    ]


def _view_loader(base: Foundation, refunds: RefundStatus) -> RegistrationViewLoader:
    return RegistrationViewLoader(
        base.ports.queries,
        base.ports.vault,
        base.links,
        base.waitlists,
        base.stores.payment_accounts,
        base.booked_occurrences,
        refunds,
    )


def _reservations(base: Foundation, features: Features) -> Reservations:
    return Reservations(base.ports, base.event_cache, base.signer, base.submitter, features.online_payments)


def _event_pages(
    base: Foundation,
    features: Features,
    pages: Pages,
    public_events: PublicEvents,
    renderer: RegistrationRenderer,
) -> list[object]:
    """The pages that a visitor sees before registering."""
    registrations = features.registrations
    ports = base.ports
    lists, views = public_events.lists, public_events.views
    codes = CodeChecks(ports.clock, base.event_cache, base.access_codes)
    members = MemberChecks(
        base.settings, pages, base.proof_tokens, base.memberships, features.mails.membership_proofs
    )
    reservations = _reservations(base, features)
    orders = FormOrders(
        ports, base.settings, base.links, base.event_cache, base.submitter.gateway, registrations.register,
        pages, reservations,
    )  # fmt: skip
    events = EventPages(
        ports.clock, base.links, codes, orders, pages, lists, views, reservations, features.seat_availability,
        members,
    )  # fmt: skip
    bookings = BookingPages(
        ports, base.settings, base.signer, base.event_cache, pages, renderer, lists.series,
        features.bookings.operations, views, features.bookings.actions, codes, features.seat_availability,
        members,
    )  # fmt: skip
    return [
        lists,
        events,
        bookings,
        EmbeddedPages(pages, events, lists),
        InvitationPages(pages, features.invitations.answers, events),
        DrawPages(ports.queries, pages, views, registrations.actions, base.settings),
        LegalPages(pages, base.stores.legal_texts),
        EventPreviewOperations(
            base.ports,
            base.links,
            base.event_cache,
            base.submitter.random_bytes,
            pages,
            events,
        ),
        QueuedRegistrationOperations(
            base.ports.queries,
            base.settings,
            base.links,
            base.event_cache,
            base.submitter,
            base.demand,
            base.deliverability,
            registrations.register,
            registrations.queue_positions,
            base.stream_hub,
        ),
    ]


def _registration_pages(
    base: Foundation,
    features: Features,
    pages: Pages,
    renderer: RegistrationRenderer,
    bounced_attendees: BouncedAttendeesSection,
) -> list[object]:
    """A registration's page and its forms."""
    actions = features.registrations.actions
    payments = features.online_payments
    pay_pages = PayPages(base.ports.clock, pages, actions, renderer, payments)
    added = features.registrations.added_tickets
    questions = _added_questions(base, features, pages)
    return [
        RegistrationPages(
            base.ports.clock, base.settings, base.signer, pages, actions, payments, renderer, added, questions
        ),
        SlotChoicePages(base.ports.queries, pages, actions, questions),
        SeatChoicePages(features.seat_availability, pages, actions),
        TicketTransferPages(
            base.ports.queries,
            base.ports.clock,
            base.settings,
            base.signer,
            base.event_cache,
            base.submitter,
            pages,
            actions,
            renderer,
            features.registrations.offers,
        ),
        RefundAccountPages(
            base.refund_accounts,
            _transferred_tickets(base),
            RefundFormLoader(base.refund_accounts, base.booked_occurrences),
            pages,
            renderer,
        ),
        EditRegistrationPages(base.ports.vault, base.ports.clock, pages, actions, features.corrections),
        AttendeeBouncePages(base.ports.vault, pages, renderer, features.corrections, bounced_attendees),
        pay_pages,
        CheckoutRedirect(
            base.settings, base.signer, pages, actions, pay_pages, _reservations(base, features)
        ),
        DoorPayPages(
            base.signer,
            base.reads,
            base.stores.payment_accounts,
            pages,
            actions,
            pay_pages,
            payments,
        ),
        SimulatedCheckoutPages(pages, base.stores.test_provider),
        InvoicePages(pages, actions, renderer, features.invoices),
    ]


def _added_questions(base: Foundation, features: Features, pages: Pages) -> AddedQuestions:
    return AddedQuestions(
        base.ports.queries,
        base.ports.vault,
        pages,
        base.submitter,
        features.registrations.actions,
        features.corrections,
        base.stores.answer_files,
    )


def _rebooking_and_pass_pages(
    base: Foundation,
    features: Features,
    pages: Pages,
    renderer: RegistrationRenderer,
    rebooking: RebookingSections,
) -> list[object]:
    actions = features.registrations.actions
    series = features.series
    return [
        RebookingPages(
            base.signer,
            base.system_commands,
            pages,
            renderer,
            series.rebooking,
            rebooking,
        ),
        VisitPages(features.seat_availability, pages, actions, renderer, features.passes.operations),
        PassPages(
            base.ports.vault,
            base.ports.clock,
            base.settings,
            base.links,
            pages,
            actions,
            features.passes.operations,
            features.mails.mailer,
            base.submitter.mail_limit,
        ),
    ]


def _ticket_pages(base: Foundation, features: Features, pages: Pages) -> list[object]:
    tickets = ValidTicketLoader(
        base.ports.vault,
        base.ports.clock,
        base.links,
        base.stores.payment_accounts,
        pages,
        features.registrations.actions,
    )
    return [
        TicketPage(base.ports.clock, base.settings, pages, tickets, _announcements(base, features)),
        TicketDownloads(
            base.ports.queries,
            base.ports.clock,
            base.settings,
            base.links,
            pages,
            tickets,
            base.isolation,
            features.wallet_updates,
        ),
        AppleWalletOperations(base.settings, features.wallet_updates),
    ]


def preference_pages(base: Foundation, features: Features, pages: Pages) -> list[object]:
    """Construct the pages for mail preferences and for resending tickets."""
    notification = base.notification
    actions = features.registrations.actions
    resending = ResendTicketsOperations(
        base.ports.queries,
        base.ports.clock,
        base.settings,
        base.event_cache,
        notification,
        pages,
        actions,
        base.submitter.mail_limit,
    )
    return [
        MailPreferencePages(
            base.ports.vault,
            base.ports.clock,
            base.settings,
            base.signer,
            notification,
            pages,
            actions,
            resending,
            features.mails.unsubscriptions,
            base.stores.follow_settings,
        ),
        resending,
    ]


def address_pages(base: Foundation, features: Features, pages: Pages) -> list[object]:
    """Construct the pages for changing an e-mail address and for finding the tickets sent to an address."""
    notification = base.notification
    mailer = features.mails.mailer
    actions = features.registrations.actions
    finder = TicketFinder(
        base.ports.queries,
        base.ports.vault,
        base.ports.clock,
        base.links,
        _transferred_tickets(base),
        base.orders,
        base.stores.series.pass_sales,
    )
    return [
        EmailChangeOperations(
            base.ports,
            base.settings,
            base.links,
            base.submitter,
            base.stores.brandings,
            pages,
            actions,
            features.corrections,
            mailer,
            AddressProofs(
                base.ports.clock,
                base.event_cache,
                base.submitter.random_bytes,
                base.reads,
                notification.secret_key,
            ),
        ),
        MyTicketsOperations(
            base.ports.vault,
            base.ports.clock,
            base.settings,
            base.links,
            base.stores.brandings,
            pages,
            mailer,
            base.submitter.mail_limit,
            finder,
        ),
        MailboxTicketsOperations(
            base.ports, base.links, pages, base.combined_mails, base.stores.withheld_mails, finder
        ),
    ]


def _announcements(base: Foundation, features: Features) -> HolderAnnouncements:
    return HolderAnnouncements(base.links, features.messages.pins, base.notification.previews)


def _transferred_tickets(base: Foundation) -> TransferredTickets:
    return TransferredTickets(base.ports.queries, base.event_cache, base.booked_occurrences)


def _pass_sections(base: Foundation, features: Features, pages: Pages) -> PassSections:
    return PassSections(
        base.ports.queries,
        base.ports.vault,
        base.ports.clock,
        base.signer,
        base.event_cache,
        pages,
        base.stores.series,
        features.passes.operations,
    )
