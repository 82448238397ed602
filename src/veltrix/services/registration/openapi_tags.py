"""Assigns tags to the operations in `/openapi.json`.

Client generators name modules and classes after an operation's first tag, so the first tag must never change.
A second tag, derived from the path, names the operation's topic.
"""

from __future__ import annotations

from typing import Final

from veltrix.foundation.web.operations import Operation

TAG_DESCRIPTIONS: Final = {
    "Events": "Events, and their free seats.",
    "Ticket types, codes and questions": "Parts of an event, changed one at a time.",
    "Drafts and previews": "Unfinished event forms, and previews of events.",
    "Registrations": "Create and manage a single registration.",
    "Organizing": "All registrations of an event, for its organizer.",
    "Payments": "Online payments, payments that you record, and your provider's payouts.",
    "Payment account": "Your account at a payment provider, and its check.",
    "Refunds": "Refunds, online and by bank transfer.",
    "Bank statements": "Bank statements, and payments that need review.",
    "Invoices": "Invoices, seller details, and monthly accounting exports.",
    "Journal": "Orders, their charges, and every movement of money.",
    "Series": "Recurring events, bookings of several dates, and passes.",
    "Closures": "Closing a period of a series, such as a winter break.",
    "Time slots": "Bookable programme items, such as workshops and entry times.",
    "Files": "Files that answer questions.",
    "Check-in": "Check-ins, sales at the door, and helpers.",
    "Printing": "Badges, certificates and lists.",
    "Reports": "Totals and exports of an event, and the sales of a period.",
    "Jobs": "Bulk actions, imports and other background jobs.",
    "Privacy": "Export and erasure of a person's data.",
    "Team": "Members, who may use the console, and API keys.",
    "Messages": "Messages to the attendees of an event.",
    "Applications": "Approving and declining people who have applied.",
    "Draws": "Seat allocation by a publicly verifiable lottery.",
    "Invitations": "Invitations to an event, and their answers.",
    "Memberships": "Lists of the people who may buy certain tickets, such as a club's. Not your team.",
    "Followers": "People who get your news, or one mail when a sale opens.",
    "Mail": "Suppressed addresses, bounces, and combined mails.",
    "Templates": "Your own texts for mails.",
    "Webhooks": "Webhook endpoints and their signing secrets.",
    "Website": "Your logo and colour, and what your website shows.",
    "Notices": "Sent mails and webhooks (notices), and the change feed (facts).",
    "Probes": "Health checks.",
}
"""The description of each tag, in display order."""

_PATH_PARTS: Final = {
    "Memberships": "/membership-lists /membership-codes /membership-proofs",
    "Followers": "/followers /follow-settings /sale-alerts /sign-ups",
    "Bank statements": "/bank-statements /payment-questions",
    "Time slots": "/slots",
    "Ticket types, codes and questions": "/categories /access-codes /questions",
    "Drafts and previews": "/drafts /v1/preview /{event}/preview /{series}/reschedule-impact",
    "Files": "/answer-file /answer-files /answer-archive",
    "Website": "/{series}/presentation /{series}/branding",
    "Closures": "/closures /closure-impact",
    "Series": "/series /bookings /dates /other-dates /visits /card /withdraw",
    "Payments": "/payments /online-payments /online-payment-problems /unaccounted-payments"
    " /payment-books /payment-comparison /payouts",
    "Payment account": "/payment-account",
    "Refunds": "/refunds /money-returns /refund-account /refund-files /transfer-refunds /unsent-refunds"
    " /restore-tasks /waiting-refunds /cancellation-impact /end-ticket",
    "Invoices": "/invoices /invoice-details /invoice-prefix /invoice-books",
    "Journal": "/journal /orders",
    "Applications": "/{ref}/approve /{ref}/decline",
    "Draws": "/{event}/draw",
    "Mail": "/{proof}/tickets /mail-limit",
    "Check-in": "/check-ins /doors /door-payments /door-sales /door-refunds /door-summary /attendance",
    "Printing": "/print-design /print-preview /badge /badges /certificates /attendance-list /answer-list",
    "Reports": "/summary /report-workbook /{event}/report /{event}/export /sales-report"
    " /sales-report-workbook",
    "Jobs": "/jobs /stalled-work /actions /exports /imports /uploads",
    "Privacy": "/erasures /refunds-due /v1/people /{ref}/export",
}
"""The parts of a path that make an operation belong to a topic. The first matching topic wins."""


def tags_of(operation: Operation) -> list[str]:
    """The declared tag, and the topic if the path has one."""
    for topic, parts in _PATH_PARTS.items():
        if any(f"{part}/" in f"{operation.path}/" for part in parts.split()):
            return list(dict.fromkeys([operation.tag, topic]))
    return [operation.tag]
