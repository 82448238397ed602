"""Common API requests for the scenarios (stories) that compare releases."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from tests.support.released.behaviour.site import ORGANIZER, Site

Json = dict[str, Any]
IBAN, BUYER_IBAN = "DE89370400440532013000", "FR1420041010050500013M02606"
COMPANY = {"name": "Buyer AG", "street": "Ring 2", "postal_code": "50667", "city": "Köln", "country": "DE"}
PAYMENT = {"at_door": True, "transfer": {"account_holder": "Acme", "iban": IBAN, "days": 14}}
EVENT = {
    "slug": "evening",
    "title": "Evening",
    "time_zone": "Europe/Berlin",
    "starts_at": "2031-06-10T19:00",
    "ends_at": "2031-06-10T22:00",
    "pools": [{"key": "room", "capacity": 50}, {"key": "kitchen", "capacity": 50}],
    "categories": [
        {"key": "std", "pools": ["room"], "price": {"amount_minor": 4000}, "tax_percent": 19},
        {"key": "vip", "pools": ["room"], "price": {"amount_minor": 7000}, "tax_percent": 19},
        {"key": "free", "pools": ["room"]},
        {
            "key": "meal",
            "pools": ["kitchen"],
            "price": {"amount_minor": 1500},
            "tax_percent": 7,
            "addon_to": [],
        },
    ],
    "payment": PAYMENT,
    "passing_on": True,
    "returning": True,
}


@dataclass
class Order:
    """A registration. A refused one has placeholders, so that the story sends the same requests anyway."""

    id: str = "refused"
    link: str = "refused"
    ticket_number: int = 0
    reference: str = ""

    def path(self, *, public: bool = False) -> str:
        return f"/v1/registrations/{self.link if public else self.id}"


def open_event(site: Site, **changes: Any) -> str:
    """Set up invoices, webhooks and an event, and return the event's path."""
    site.api("PUT", "/v1/invoice-details", COMPANY | {"name": "Acme", "vat_id": "DE123456788"})
    site.api("POST", "/v1/endpoints", {"url": site.webhook_url})
    event = f"/v1/events/{site.api('POST', '/v1/events', EVENT | changes)['id']}"
    site.api("POST", f"{event}/open")
    return event


def contact(name: str) -> Json:
    return {"name": name, "email": f"{name.lower()}@example.org"}


def register(
    site: Site, event: str, name: str, *ticket_types: str, public: bool = True, **fields: Any
) -> Order:
    body = {"contact": contact(name), "seats": [{"category": key} for key in ticket_types]} | fields
    return order_of(site.api("POST", f"{event}/registrations", body, public=public))


def order_of(response: Json) -> Order:
    if not response:
        return Order()
    registration = response["registration"]
    reference = (registration.get("payment") or {}).get("reference") or ""
    return Order(registration["id"], response["link"], registration["seats"][-1]["number"], reference)


def pay_by_bank(site: Site, order: Order, euros: int) -> None:
    row = f"2031-03-04,{euros}.00,EUR,Kim Payer,{BUYER_IBAN},{order.reference}"
    site.api("POST", "/v1/bank-statements", f"Date,Amount,Currency,Name,IBAN,Purpose\n{row}\n")


def pay_online(site: Site, order: Order) -> str:
    """Pay at the provider, deliver its webhooks, and return the payment's id."""
    payment = site.api("POST", f"{order.path(public=True)}/online-payments", {}, public=True)
    for session in site.provider.payments:
        site.provider.pay(session)
    while site.provider.notices:
        _, _, content = site.provider.notices.pop(0)
        headers = {"stripe-signature": site.provider.signature(content)}
        site.send("POST", f"/payment-notices/stripe/{ORGANIZER}", content=content, headers=headers)
    return payment.get("id", "refused")


def read_everything(site: Site) -> None:
    """Fetch the registrations, invoices and payments of all events, so that the transcript records them."""
    for item in sorted(site.api("GET", "/v1/events")["items"], key=lambda item: item["slug"]):
        event = f"/v1/events/{item['id']}"
        for registration in site.api("GET", f"{event}/registrations")["items"]:
            site.api("GET", f"/v1/registrations/{registration['id']}/invoices")
        for part in ("summary", "seats", "payments", "transfer-refunds", "export?by=seat&format=csv"):
            site.api("GET", f"{event}/{part}")
    site.api("GET", "/v1/journal/totals")
