"""Words that readers search for, grouped with the manual's term for the same thing."""

from __future__ import annotations

from typing import Final

SYNONYMS: Final = (
    "discount code, voucher, voucher code, coupon, coupon code, promo, promo code, promotion code, "
    "sponsor code",
    "draw, lottery, raffle, ballot",
    "single sign-on, SSO, OpenID, OIDC",
    "update, upgrade",
    "sign in, login",
    "waitlist, waiting list, wait list",
    "mail, e-mail, email",
    "backup, back up",
    "refund, reimburse, reimbursement, money back",
    "reschedule, postpone",
    "seating plan, seat map, seating chart, floor plan",
    "series, recurring",
    "pass, season ticket, punch card",
    "extra, add-on, addon, merchandise, T-shirt",
    "time slot, wave, start wave",
    "group ticket, team ticket, relay team",
    "bank statement, reconcile, reconciliation",
    "box office, point of sale, POS",
    "check-in, checkin",
    "bank transfer, wire transfer",
    "Stripe or Mollie, credit card, debit card",
    "VAT, sales tax, GST",
    "monthly books, bookkeeping",
    "privacy, GDPR, data protection",
    "embed, widget, iframe",
    "invite, RSVP",
    "cluster, high availability",
    "Kubernetes, k8s",
    "TLS, SSL",
    "licence, license",
    "colour, color",
)
