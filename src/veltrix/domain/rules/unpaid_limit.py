"""Refuses unpaid tickets beyond the allowance of a mailbox or network (`domain/money/unpaid.py`)."""

from __future__ import annotations

from msgspec import UNSET

from veltrix.domain.money.unpaid import mailbox_allowance, network_allowance
from veltrix.domain.outcomes import Decided, Refusal
from veltrix.domain.registration import PaymentMethod, Registration
from veltrix.domain.rules.context import Context, refused
from veltrix.domain.rules.lookup import payment_of


def unpaid_refusal(context: Context, registration: Registration, more: int) -> Decided | None:
    """Why the registration's origin cannot get so many more unpaid tickets."""
    spec, origin, unpaid = context.event.event.spec, registration.origin, context.event.unpaid
    limit = spec.unpaid_limit
    if limit is None or origin is UNSET or more <= 0:
        return None
    of_mailbox, allowance = unpaid[origin.mailbox], mailbox_allowance(spec, limit)
    if of_mailbox + more > allowance:
        detail = f"this mailbox has {of_mailbox} unpaid seats; {allowance} are allowed"
        return refused(Refusal.MAILBOX_UNPAID, detail)
    wanted = unpaid[origin.network] + more
    if wanted <= spec.seats_per_registration or wanted <= network_allowance(spec, limit, online=False):
        return None
    detail = f"this network has {wanted - more} unpaid seats"
    offers_online = spec.payment is not None and spec.payment.online is not None
    if not offers_online or wanted > network_allowance(spec, limit, online=True):
        return refused(Refusal.NETWORK_UNPAID, detail)
    is_online = payment_of(registration).method is PaymentMethod.ONLINE
    return None if is_online else refused(Refusal.PAY_ONLINE, detail)
