"""Creates sample data for an organizer who sells online: payments, refunds, invoices, courses and passes."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime
from functools import partial
from typing import Any
from zoneinfo import ZoneInfo

from tests.support.filling.conference import TRANSFER
from tests.support.filling.platform import RemotePlatform
from tests.support.filling.provider import Provider
from tests.support.filling.served import AdjustableClock
from tests.support.platform import new_idempotency_key
from tests.support.slots import programme_item

MERCHANT = "gamma"
"""The organizer that owns this sample data."""
PRICE_MINOR = 4_900
SELLER = {
    "name": "Gamma Kurse GmbH",
    "street": "Hauptstraße 1",
    "postal_code": "10115",
    "city": "Berlin",
    "country": "DE",
    "vat_id": "DE123456788",
}
COMPANY = {"name": "Buyer AG", "street": "Ring 2", "postal_code": "50667", "city": "Köln", "country": "DE"}
PAID_EVENT: dict[str, Any] = {
    "categories": [
        {
            "key": "seat",
            "title": "Plain seat",
            "price": {"amount_minor": PRICE_MINOR, "currency": "EUR"},
            "tax_percent": 19,
        }
    ],
    "payment": {"online": {"minutes": 10_000}, "transfer": TRANSFER},
    "passing_on": True,
    "returning": True,
    "seats_per_registration": 4,
}
DONATION = {"key": "donation", "price": {"amount_minor": 1_000, "currency": "EUR"}, "admits": 0}
Json = dict[str, Any]


def _contact(name: str) -> Json:
    return {"name": name, "email": f"{name.partition(' ')[0].lower()}@example.org"}


class Merchant:
    """Sells tickets on a platform. Call `sell_in_advance`, `sell` and `leave_refund_requested` in order."""

    def __init__(self, platform: RemotePlatform, provider: Provider, clock: AdjustableClock) -> None:
        self._platform = platform
        self._provider = provider
        self._clock = clock
        self._concert = ""
        self._early_buyer: Json = {}
        self._advance_month = ""

    async def sell_in_advance(self) -> None:
        """Open the concert and write two invoices, of which one is paid."""
        await self._api("PUT", "/v1/payment-account", self._provider.account)
        await self._api("PUT", "/v1/invoice-details", SELLER)
        fields = PAID_EVENT | {"categories": [*PAID_EVENT["categories"], DONATION]}
        self._concert = await self._platform.create_event(MERCHANT, "concert", **fields)
        await self._api("PUT", f"/v1/events/{self._concert}/invoice-prefix", {"prefix": "CON-"})
        self._early_buyer = await self._buy_by_transfer("Edda Early", "seat", "seat")
        unpaid = await self._platform.register_guest(self._concert, "Uwe Unpaid", payment="transfer")
        for buyer in (self._early_buyer, unpaid):
            await self._platform.post_action(buyer["link"], "invoices", {"buyer": COMPANY})
        today = datetime.fromtimestamp(self._clock.now_ms() / 1000, ZoneInfo("Europe/Berlin"))
        self._advance_month = today.strftime("%Y-%m")

    async def sell(self) -> None:
        """Create payments, refunds and disputes, then export the invoices of the advance sale's month."""
        await self._sell_with_test_key()
        await self._api("POST", "/v1/payment-account/check")
        ticket = {"seat": self._early_buyer["seats"][1]["number"]}
        await self._platform.post_action(self._early_buyer["id"], "cancel", ticket, who=MERCHANT)
        await self._platform.post_action(self._early_buyer["id"], "money-returns", who=MERCHANT)
        await self._refund_online()
        await self._dispute_payments()
        await self._refund_in_dashboard()
        await self._refund_by_transfer()
        await self._reverse_mistake()
        await self._transfer_ticket()
        await self._dispute_after_transfer()
        await self._sell_course()
        await self._sell_dates_and_pass()
        await self._book_dates_by_transfer()
        await self._change_unpaid_dates()
        await self._rebook_shared_table()
        await self._invoice_addition()
        await self._correct_split_vat()
        await self._invoice_postponed_date()
        await self._extend_and_withdraw_vouchers()
        self._provider.pay_out("EUR")
        await self._refund_without_balance()
        books = await self._api("POST", "/v1/invoice-books", {"month": self._advance_month})
        assert (await self._platform.wait_for_job(MERCHANT, books))["status"] == "done"

    async def leave_refund_requested(self) -> None:
        """Request a refund that the provider rejects. The clock is stopped so that no retry becomes due."""
        buyer, payment = await self._buy_online(self._concert, "Rena Requested")
        self._clock.stop()
        self._provider.read_only = True
        await self._platform.post_action(
            buyer["id"], "refunds", {"payment": payment, "amount_minor": 700}, who=MERCHANT
        )

        async def was_refused() -> bool:
            return self._provider.refused_changes > 0

        await self._platform.until(was_refused)

    async def _sell_with_test_key(self) -> None:
        """Take a payment with test money, which stays out of the books, and return to the live key."""
        with self._provider.in_test_mode():
            await self._api("PUT", "/v1/payment-account", self._provider.account)
            event = await self._platform.create_event(MERCHANT, "rehearsal", **PAID_EVENT)
            await self._buy_online(event, "Tess Tester")
        await self._api("PUT", "/v1/payment-account", self._provider.account)

    async def _refund_online(self) -> None:
        """Create a completed, a pending and a failed refund, and a payment that is still open."""
        outcomes = {
            "Dana Done": (PRICE_MINOR, "succeeded", "done"),
            "Wanda Way": (1_000, "pending", "on_its_way"),
            "Fay Failed": (1_500, "failed", "failed"),
        }
        for name, (amount_minor, provider_state, state) in outcomes.items():
            buyer, payment = await self._buy_online(self._concert, name, invoice={})
            if amount_minor == PRICE_MINOR:
                await self._platform.post_action(buyer["link"], "cancel")
            refund = {"payment": payment, "amount_minor": amount_minor}
            if amount_minor < PRICE_MINOR:
                refund["accept_less"] = True
            await self._platform.post_action(buyer["id"], "refunds", refund, who=MERCHANT)
            await self._wait_for_refund(payment, "on_its_way")
            self._provider.settle_refund(self._provider.session_of(payment).refunds[0].id, provider_state)
            await self._deliver_webhooks()
            await self._wait_for_refund(payment, state)
        undecided = await self._platform.register_guest(self._concert, "Opal Open", payment="online")
        await self._open_payment(undecided["link"])

    async def _dispute_payments(self) -> None:
        """Create an open, a lost and a won dispute."""
        provider = self._provider
        payments = []
        for name in ("Dirk Dispute", "Lotte Lost", "Wanja Won"):
            _, payment = await self._buy_online(self._concert, name)
            await self._change_at_provider(payment, provider.dispute, "dispute_status")
            payments.append(payment)
        await self._change_at_provider(payments[1], provider.lose_dispute, "dispute_status")
        await self._change_at_provider(payments[2], provider.win_dispute, "dispute_status")

    async def _refund_in_dashboard(self) -> None:
        _, payment = await self._buy_online(self._concert, "Dash Board")
        await self._change_at_provider(
            payment, partial(self._provider.refund_in_dashboard, amount=900), "refunds"
        )

    async def _change_at_provider(self, payment: str, change: Callable[[str], None], field: str) -> None:
        """Change a payment's session, and wait until the payment has a new value in `field`."""
        before = (await self._payment(payment)).get(field)
        await self._clock.later(6)  # a webhook right after a payment is attributed to that payment
        change(self._provider.session_of(payment).id)
        await self._deliver_webhooks()

        async def has_changed() -> bool:
            return (await self._payment(payment)).get(field) != before

        await self._platform.until(has_changed)

    async def _refund_without_balance(self) -> None:
        """Create a refund that is pending because the organizer's balance at the provider is too low."""
        buyer, payment = await self._buy_online(self._concert, "Quinn Queued")
        self._provider.has_balance = False
        refund = {"payment": payment, "amount_minor": 300, "accept_less": True}
        await self._platform.post_action(buyer["id"], "refunds", refund, who=MERCHANT)

        async def is_waiting() -> bool:
            return bool((await self._api("GET", "/v1/waiting-refunds"))["sums"])

        await self._platform.until(is_waiting)

    async def _reverse_mistake(self) -> None:
        """Record a payment by mistake, and reverse it."""
        buyer = await self._buy_by_transfer("Mia Mistake")
        mistake = {"amount_minor": -PRICE_MINOR, "mistaken": True}
        await self._platform.post_action(buyer["id"], "payments", mistake, who=MERCHANT)

    async def _refund_by_transfer(self) -> None:
        """Create three refund files for the bank: one sent, one discarded, and one not yet sent."""
        files = f"/v1/events/{self._concert}/refund-files"
        for name in ("Sven Sent", "Bea Bankfile"):
            buyer = await self._buy_by_transfer(name)
            await self._platform.post_action(buyer["link"], "cancel")
            await self._platform.post_action(buyer["id"], "money-returns", who=MERCHANT)
            account = {"account_holder": name, "iban": "FR14 2004 1010 0505 0001 3M02 606"}
            await self._api("PUT", f"/v1/registrations/{buyer['id']}/refund-account", account)
            file = await self._api("POST", files)
            if name == "Sven Sent":
                await self._api("POST", f"{files}/{file['id']}/sent")
            else:
                await self._api("DELETE", f"{files}/{file['id']}")
                await self._api("POST", files)

    async def _transfer_ticket(self) -> None:
        """Transfer one of two paid and invoiced tickets to another person."""
        buyer, _ = await self._buy_online(self._concert, "Gus Giver", "seat", "seat", invoice={})
        await self._pass_on_last_ticket(buyer, "Tara Taker")

    async def _dispute_after_transfer(self) -> None:
        """Transfer a donor's only ticket. The donation and a later chargeback stay with the donor."""
        donor, payment = await self._buy_online(self._concert, "Doris Donor", "donation", "seat")
        await self._pass_on_last_ticket(donor, "Hanno Holder")
        for change in (self._provider.dispute, self._provider.lose_dispute):
            await self._change_at_provider(payment, change, "dispute_status")

    async def _pass_on_last_ticket(self, buyer: Json, name: str) -> None:
        offer = await self._platform.post_action(
            buyer["link"], "offers", {"seat": buyer["seats"][-1]["number"]}
        )
        recipient = {"contact": _contact(name)}
        await self._platform.api("", "POST", f"/v1/offers/{offer['offer']}/accept", recipient)

    async def _sell_course(self) -> None:
        """Sell all dates of a series together, online and by bank transfer, with one invoice per booking."""
        _, dates = await self._series("course", only_together=True)
        for name, payment in (("Cora Course", "online"), ("Carl Course", "transfer")):
            booking = {
                "contact": _contact(name),
                "dates": [{"event": date, "seats": [{"category": "seat"}]} for date in dates],
                "payment": payment,
                "invoice": COMPANY,
            }
            booked = await self._platform.api(
                "", "POST", "/v1/bookings", booking, idempotency_key=new_idempotency_key()
            )
            link = booked["dates"][0]["link"]
            if payment == "online":
                await self._pay_online(link)
            else:
                await self._pay_dates_by_transfer(link, len(dates) * PRICE_MINOR)
            await self._platform.post_action(link, "invoices", {"buyer": COMPANY})
            self._platform.record_example("", ref=link)

    async def _sell_dates_and_pass(self) -> None:
        """Rebook a paid order to another date, and use two visits of a multi-visit pass."""
        series, dates = await self._series("yoga", changeable_until=0)
        buyer, _ = await self._buy_online(dates[0], "Chad Changer", invoice={})
        changed = await self._platform.post_action(buyer["link"], "other-dates", {"event": dates[1]})
        self._platform.record_example("", ref=changed["link"])
        offer = {"visits": 5, "months": 60, "price": {"amount_minor": 20_000, "currency": "EUR"}}
        sale = (await self._api("POST", f"/v1/series/{series}/cards", offer))["event"]
        holder, _ = await self._buy_online(sale, "Paula Pass", "visits-5", answers={"begin": True})
        for date in dates[:2]:
            await self._platform.post_action(holder["link"], "visits", {"event": date})

    async def _book_dates_by_transfer(self) -> None:
        """Book two of a series' three dates, and pay for both with one bank transfer."""
        _, dates = await self._series("pottery")
        link = await self._book_unpaid(dates[:2], "Bodo Booking")
        await self._pay_dates_by_transfer(link, 2 * PRICE_MINOR)

    async def _change_unpaid_dates(self) -> None:
        """Change a date of a booking before its bank transfer arrives, and reschedule the later dates."""
        series, dates = await self._series("drawing", changeable_until=0)
        link = await self._book_unpaid(dates[:2], "Shay Shared")
        changed = await self._platform.post_action(link, "other-dates", {"event": dates[2]})
        self._platform.record_example("", ref=changed["link"])
        update = {"event": dates[1], "merge": True, "reschedule": {"starts_at": "2031-06-17T10:00"}}
        job = await self._api("POST", f"/v1/series/{series}/changes", update)
        assert (await self._platform.wait_for_job(MERCHANT, job))["status"] == "done"

    async def _rebook_shared_table(self) -> None:
        """Transfer one seat of a group ticket, rebook the group, and give away a voucher for the series."""
        table = PAID_EVENT["categories"][0] | {"admits": 2}
        series, dates = await self._series("supper", {"categories": [table]}, changeable_until=0)
        buyer, _ = await self._buy_online(dates[0], "Tilo Table")
        await self._pass_on_last_ticket(buyer, "Nele Neighbour")
        await self._platform.post_action(buyer["link"], "other-dates", {"event": dates[1]})
        offer = {"visits": 1, "months": 60, "price": {"amount_minor": PRICE_MINOR, "currency": "EUR"}}
        sale = (await self._api("POST", f"/v1/series/{series}/cards", offer))["event"]
        giver, _ = await self._buy_online(sale, "Vera Voucher", "visits-1", answers={"begin": True})
        await self._pass_on_last_ticket(giver, "Gil Gifted")

    async def _invoice_addition(self) -> None:
        """Correct the VAT of a paid invoice, change it for later sales, and invoice an added workshop."""
        (ticket,) = PAID_EVENT["categories"]
        workshop = ticket | {"key": "workshop", "title": "Workshop", "addon_to": []}
        fields = PAID_EVENT | {
            "categories": [ticket | {"tax_percent": 7}, workshop],
            "programme": [programme_item("knots", "10:00", "workshop")],
        }
        event = await self._platform.create_event(MERCHANT, "seminar", separate_invoices=True, **fields)
        buyer, _ = await self._buy_online(event, "Sepp Separate", invoice=COMPANY)
        await self._api("PATCH", f"/v1/events/{event}", {"categories": [ticket, workshop]})

        async def is_corrected() -> bool:
            return len((await self._api("GET", f"/v1/registrations/{buyer['id']}/invoices"))["items"]) == 3

        await self._platform.until(is_corrected)
        await self._api(
            "PATCH", f"/v1/events/{event}", {"categories": fields["categories"], "keep_sold_vat": True}
        )
        addition = {"seat": buyer["seats"][0]["number"], "category": "workshop", "slot": "knots/1"}
        await self._platform.post_action(buyer["id"], "addons", addition, who=MERCHANT)

    async def _correct_split_vat(self) -> None:
        """Sell a ticket that includes food, raise its price, and correct its main rate."""
        food = {"title": "Food", "amount_minor": 1_500, "tax_percent": 7}
        dinner = PAID_EVENT["categories"][0] | {"tax_parts": [food]}
        event = await self._platform.create_event(MERCHANT, "dinner", **PAID_EVENT | {"categories": [dinner]})
        await self._buy_by_transfer("Silke Split", event=event)
        for change in ({"price": {"amount_minor": 6_000, "currency": "EUR"}}, {"tax_percent": 16}):
            dinner |= change
            await self._api("PATCH", f"/v1/events/{event}", {"categories": [dinner]})

    async def _invoice_postponed_date(self) -> None:
        """Postpone a date, and invoice both a single order and a booking that includes the date."""
        _, dates = await self._series("weaving")
        single = await self._buy_by_transfer("Udo Undated", event=dates[1])
        booking = await self._book_unpaid(dates[:2], "Ulla Undated")
        await self._api("POST", f"/v1/events/{dates[1]}/postpone", {})
        await self._platform.wait_for_jobs(MERCHANT, dates[1])
        for link in (single["link"], booking):
            await self._platform.post_action(link, "invoices", {"buyer": COMPANY})

    async def _extend_and_withdraw_vouchers(self) -> None:
        """Cancel a date for which a voucher was just valid. Withdraw from a gift, and stop the sale."""
        platform = self._platform
        series, dates = await self._series("sauna")
        offer = {"visits": 1, "months": 60, "price": {"amount_minor": PRICE_MINOR, "currency": "EUR"}}
        sale = (await self._api("POST", f"/v1/series/{series}/cards", offer))["event"]
        holder, giver = [
            await self._buy_by_transfer(name, "visits-1", event=sale, answers={"begin": True})
            for name in ("Eske Extended", "Wilma Withdraws")
        ]
        expiry = "2031-06-12T00:00:00Z"
        await platform.post_action(holder["id"], "card", {"valid_until": expiry}, who=MERCHANT)
        await platform.post_action(holder["link"], "visits", {"event": dates[0]})
        await self._api("POST", f"/v1/events/{dates[0]}/cancel")

        async def is_extended() -> bool:
            voucher = await self._api("GET", f"/v1/registrations/{holder['id']}/visits")
            return datetime.fromisoformat(voucher["valid_until"]) > datetime.fromisoformat(expiry)

        await platform.until(is_extended)
        await self._pass_on_last_ticket(giver, "Gerda Gifted")
        await platform.post_action(giver["link"], "withdraw")
        await self._api("POST", f"/v1/events/{sale}/close")

    async def _book_unpaid(self, dates: list[str], name: str) -> str:
        """Book dates that await one bank transfer, and return the link of the first."""
        booking = {
            "contact": _contact(name),
            "dates": [{"event": date, "seats": [{"category": "seat"}]} for date in dates],
            "payment": "transfer",
        }
        booked = await self._platform.api(
            "", "POST", "/v1/bookings", booking, idempotency_key=new_idempotency_key()
        )
        link: str = booked["dates"][0]["link"]
        self._platform.record_example("", ref=link)
        return link

    async def _pay_dates_by_transfer(self, link: str, amount_minor: int) -> None:
        first = (await self._api("GET", f"/v1/registrations/{link}/dates"))["dates"][0]
        money = {"amount_minor": amount_minor, "source": "transfer"}
        await self._platform.post_action(first["registration"], "dates/payments", money, who=MERCHANT)

    async def _series(self, slug: str, fields: Json | None = None, **options: Any) -> tuple[str, list[str]]:
        """Create a series of three paid dates, and return its id and theirs."""
        first = await self._platform.create_event(MERCHANT, slug, **PAID_EVENT | (fields or {}))
        return await self._platform.repeat_weekly(MERCHANT, first, 3, **options)

    async def _buy_by_transfer(self, name: str, *tickets: str, event: str = "", **fields: Any) -> Json:
        event = event or self._concert
        buyer = await self._platform.register_guest(event, name, *tickets, payment="transfer", **fields)
        money = {"amount_minor": len(buyer["seats"]) * PRICE_MINOR, "source": "transfer"}
        await self._platform.post_action(buyer["id"], "payments", money, who=MERCHANT)
        return buyer

    async def _buy_online(self, event: str, name: str, *tickets: str, **fields: Any) -> tuple[Json, str]:
        """Order and pay online. Return the registration and the payment's id."""
        buyer = await self._platform.register_guest(event, name, *tickets, payment="online", **fields)
        payment = await self._pay_online(buyer["link"])
        if "invoice" in fields:
            await self._platform.post_action(buyer["link"], "invoices")
        self._platform.record_example("", ref=buyer["link"])
        return buyer, payment

    async def _open_payment(self, link: str) -> str:
        payment: Json = {}

        async def is_open() -> bool:
            payment.update(await self._platform.post_action(link, "online-payments"))
            return payment["url"] is not None

        await self._platform.until(is_open)
        return str(payment["id"])

    async def _pay_online(self, link: str) -> str:
        payment = await self._open_payment(link)
        assert self._provider.pay(self._provider.session_of(payment).id)
        await self._deliver_webhooks()
        event = (await self._platform.api("", "GET", f"/v1/registrations/{link}"))["registration"]["event"]

        async def is_paid() -> bool:
            return (await self._payment(payment, event))["state"] == "paid"

        await self._platform.until(is_paid)
        return payment

    async def _wait_for_refund(self, payment: str, state: str) -> None:
        async def has_state() -> bool:
            return [refund["state"] for refund in (await self._payment(payment))["refunds"]] == [state]

        await self._platform.until(has_state)

    async def _payment(self, payment: str, event: str = "") -> Json:
        listed = await self._api("GET", f"/v1/events/{event or self._concert}/online-payments")
        return next(item for item in listed["items"] if item["id"] == payment)

    async def _deliver_webhooks(self) -> None:
        """Post the provider's webhooks, signed with the platform's time."""
        while self._provider.notices:
            _, _, content = self._provider.notices.pop(0)
            signature = self._provider.signature(content, self._clock.now_ms() / 1000)
            path = f"/payment-notices/stripe/{MERCHANT}"
            await self._platform.api("", "POST", path, content=content, stripe_signature=signature)

    async def _api(self, method: str, path: str, body: Any = None) -> Any:
        return await self._platform.api(MERCHANT, method, path, body)
