"""Builds the request that opens a checkout at the provider."""

from __future__ import annotations

from veltrix.domain import limits
from veltrix.domain.events.event import Event
from veltrix.domain.orders.registration import Registration
from veltrix.features.payments.online.records import PaymentRecord
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.foundation.web.links import Links
from veltrix.ports.payment_provider import CheckoutRequest
from veltrix.ports.vault import Vault


async def contact_email(vault: Vault, registration: Registration) -> str:
    """Return the contact's address, which is empty after an erasure."""
    (data,) = await decrypt_registrations(vault, [registration])
    return "" if data.person is None else data.person.email


def checkout_request(
    links: Links,
    payment_id: str,
    payment: PaymentRecord,
    event: Event,
    registration: Registration,
    email: str,
) -> CheckoutRequest:
    """Build the request. After paying or cancelling, the payer returns to the registration's page.

    A payer at the door may not see the registration, and returns to a separate page.
    """
    return_url = links.page(links.signer.link(registration.id, registration.holder))
    if payment.at_door:
        return_url = links.payer_page(registration)
    return_url += f"/paid?lang={payment.language}" if payment.on_page else "/paid"
    if not payment.at_door:  # the URL needs the id, which the registration forgets when the checkout ends
        return_url += f"{'&' if payment.on_page else '?'}payment={payment_id}"
    return CheckoutRequest(
        id=payment_id,
        attempt=payment.attempt,
        amount_minor=payment.amount_minor,
        currency=payment.currency,
        title=event.spec.title.best(payment.language)[: limits.PROVIDER_TITLE_MAX_CHARS],
        email="" if payment.at_door else email,
        language=payment.language,
        success_url=return_url,
        cancel_url=return_url,
        notice_url=links.provider_webhook(payment.provider, event.organizer),
        closes_ms=payment.closes_ms,
    )
