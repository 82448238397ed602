"""Creates sample data that exists only after something has gone wrong.

The organizer `MERCHANT` sells tickets for a concert and a few other events. A backup is made, three more
people pay, and restoring the backup loses their orders. Then the payment provider refuses a refund, and the
mail server defers all mails. This leaves paused sales, payments without orders, a suspended API key, a
stalled refund and queued mails.
"""

from __future__ import annotations

import io
import json
import zipfile
from collections import Counter
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, timedelta
from typing import Any

from tests.support.filling.conference import TRANSFER
from tests.support.filling.money import COMPANY, MERCHANT, PAID_EVENT, PRICE_MINOR, SELLER
from tests.support.filling.platform import RemotePlatform, send
from tests.support.filling.provider import Provider
from tests.support.filling.served import AdjustableClock
from tests.support.notification.mail_server import MailServer
from tests.support.platform import new_idempotency_key
from veltrix.domain import limits
from veltrix.formats.encoding.wire import rfc3339

Json = dict[str, Any]
HISTORY_MS = 4 * limits.DAY_MS
"""How long before the incident the earliest sample data is created."""
QUEUED_MAILS = Counter(
    f"{name}@example.org" for name in ("quentin", "ines", "max", "test", "paula.new", "paula", "bea", "olive")
)
"""The minimum number of mails that are queued for each address at the end."""


async def waiting_mails(platform: RemotePlatform) -> list[Json]:
    """Return the organizer's queued mails, except payment reminders that are scheduled for later."""
    notices = (await platform.api(MERCHANT, "GET", "/v1/notices?limit=100"))["items"]
    waiting = [notice for notice in notices if notice["status"] in ("pending", "attempting")]
    return [notice for notice in waiting if notice["kind"] != "payment_due"]


@dataclass
class Incident:
    """The phases of the incident. Call the public methods in order, restarting the services before each."""

    platform: RemotePlatform
    provider: Provider
    clock: AdjustableClock
    _course: str = ""
    """The id of the four-week course that is cancelled after it has begun."""
    _paused_course: str = ""
    """The id of the course that is postponed after its first day."""
    _ball: str = ""
    """The id of the event with an overdue bank transfer."""
    _concert: str = ""
    """The id of the main event, whose sale is resumed after the restore."""
    _paused_event: str = ""
    """The id of the event whose sale stays paused after the restore."""
    _payer: Json = field(default_factory=dict)
    """The registration of Paula, who pays online and whose refund stalls."""
    _late_payer: Json = field(default_factory=dict)
    """The registration of Remy, who pays after the backup. The restore withholds his invoice."""

    async def create_history(self) -> None:
        """Create the earlier history while mails are only spooled, then advance the clock by `HISTORY_MS`."""
        platform = self.platform
        await self._api("PUT", "/v1/payment-account", self.provider.account)
        await self._api("PUT", "/v1/invoice-details", SELLER)
        day = datetime.fromtimestamp(self.clock.now_ms() / 1000 + 86_400, UTC).date()
        times = {"starts_at": f"{day}T10:00", "ends_at": f"{day}T12:00"}
        # This event will be over for long enough that a job deletes its form answers.
        form = {"questions": [{"key": "diet", "label": "Diet"}]}
        past = await platform.create_event(MERCHANT, "past", answers_kept_days=1, form=form, **times)
        await platform.register_guest(past, "Pia Past", answers={"diet": "vegan"})
        self._course = await self._open_course("course", day)
        self._paused_course = await self._open_course("tango", day)
        pupil = await platform.register_guest(self._paused_course, "Pablo Paused", payment="transfer")
        await platform.post_action(pupil["id"], "payments", {"amount_minor": PRICE_MINOR}, who=MERCHANT)
        # A restore extends reservations. The grace period must outlast that extension, so that the restore
        # gives the overdue order no new deadline.
        grace = {"transfer_grace_days": 2 * limits.HOLD_AFTER_RESTORE_DAYS}
        terms = grace | {"payment": {"transfer": TRANSFER | {"days": 2, "remind_days": 1}}}
        self._ball = await platform.create_event(
            MERCHANT, "ball", transfers_in_time=True, **PAID_EVENT | terms
        )
        await platform.register_guest(self._ball, "Ove Overdue", payment="transfer")
        await self.clock.later(HISTORY_MS / 1000)

    async def before_backup(self) -> None:
        """Create the data that the backup contains."""
        platform = self.platform
        # Services accept the clock's jump only after their restart. They now mark Ove's bank transfer as
        # overdue, which creates version 2 of his registration.
        await self._wait_for(f"/v1/events/{self._ball}/registrations", step_s=0, status="held", version=2)
        await self._cancel_begun_course(self._course)
        await self._api("POST", f"/v1/events/{self._paused_course}/postpone", {"held_days": ["day-1"]})
        await platform.wait_for_jobs(MERCHANT, self._paused_course)
        self._paused_event = await platform.create_event(MERCHANT, "matinee", **PAID_EVENT)
        self._concert = await platform.create_event(MERCHANT, "concert", **PAID_EVENT)
        await platform.sign_in_new_member(
            MERCHANT, "owner", name="Olive Owner", email="olive@example.org", role="owner"
        )
        await self._api("PUT", "/v1/print-design", {"lists": {"signature": True}})
        await self._api("PUT", self._concert_path("print-design"), {"badges": {"logo": True}})
        self._payer = await self._buy_online("Paula Payer")
        await self._add_to_wallet(self._payer)
        refunded = await platform.register_guest(self._concert, "Rita Refund", payment="transfer")
        await platform.post_action(
            refunded["id"], "payments", {"amount_minor": PRICE_MINOR, "source": "transfer"}, who=MERCHANT
        )
        for action in ("cancel", "money-returns"):
            await platform.post_action(refunded["id"], action, who=MERCHANT)
        await self._import_long_list()
        self._late_payer = await self._check_out(self._concert, "Remy Recovered", invoice=COMPANY)
        closes_at = rfc3339(self.clock.now_ms() // 1000 * 1000 + 120_000)  # between backup and restore
        await platform.create_event(MERCHANT, "raffle", draw={"closes_at": closes_at, "beacon": False})

    async def after_backup(self) -> None:
        """Place the orders that the restore will lose, and make a payment that it will recover."""
        await self._pay(self._late_payer)
        for name in ("Lena Lost", "Leo Lost"):
            await self._buy_online(name)
        await self._buy_online("Mats Matinee", event=self._paused_event)

    async def after_restore(self, mail_server: MailServer) -> None:
        """Resolve part of the restore, start both outages, and stop the clock."""
        await self._confirm_owner()
        await self._resume_concert()
        # Mark one of the payments whose orders were lost as handled.
        *_, lost = (await self._api("GET", "/v1/unaccounted-payments"))["items"]
        await self._api("POST", f"/v1/unaccounted-payments/{lost['id']}/settle", {"action": "handled"})
        # Confirm that Rita's refund was not sent between backup and restore.
        await self._api("POST", self._concert_path("transfer-refunds/confirm"), {"sent": False})
        # Import a bank transfer that matches no order.
        statement = f"Date,Amount,Currency,Name,Purpose\n{datetime.now(UTC).date()},12.00,EUR,Kim,Tickets\n"
        path = f"/v1/bank-statements?event={self._concert}"
        await self._api("POST", path, content=statement, content_type="text/csv")
        await self._api("POST", "/v1/mail-status/catch-ups")  # sends undelivered tickets
        await self._wait_for("/v1/jobs", kind="answers", status="done")  # deletes Pia's form answers
        await self._exceed_mailbox_limit()
        await self._buy_online("Sina Signature", signed=False)
        await self._stall_refund()
        await self._bounce(mail_server)
        mail_server.answers = {"MAIL": "451 4.3.0 Try again later"}
        await self._queue_mails()
        self.clock.stop()

    async def _open_course(self, slug: str, first_day: date) -> str:
        times = {"starts_at": f"{first_day}T10:00", "ends_at": f"{first_day}T12:00"}
        fields = PAID_EVENT | times | {"ends_at": f"{first_day + timedelta(weeks=3)}T12:00"}
        days = times | {"rule": "FREQ=WEEKLY;COUNT=4"}
        return await self.platform.create_event(MERCHANT, slug, days=days, prorated=True, **fields)

    async def _cancel_begun_course(self, course: str) -> None:
        """Sell the remaining three days of a course, cancel the course, and refund two days."""
        late_buyer = await self.platform.register_guest(course, "Lasse Late", payment="transfer")
        money = {"amount_minor": late_buyer["payment"]["total_minor"]}
        await self.platform.post_action(late_buyer["id"], "payments", money, who=MERCHANT)
        await self._api("POST", f"/v1/events/{course}/cancel")
        await self.platform.post_action(
            late_buyer["id"], "money-returns", {"from_day": "day-3"}, who=MERCHANT
        )

    async def _confirm_owner(self) -> None:
        """End the owner's suspension. The API key from before the restore stays suspended."""
        (owner,) = (await self._api("GET", "/v1/members"))["items"]
        restore = await self._api("POST", "/v1/restore/resolve", {"confirm": [owner["id"]]})
        assert restore["suspended"], restore
        self.platform.read_later("suspended", "/v1/events")

    async def _resume_concert(self) -> None:
        """Add a lost buyer again and resume the concert's sale. The matinee and the draw stay paused."""
        fields = {"while_closed": True, "arrangement": "paid_elsewhere"}
        await self.platform.register_guest(self._concert, "Lena Lost", who=MERCHANT, **fields)
        restore = await self._api("POST", "/v1/restore/resolve", {"resume_sales": [self._concert]})
        assert restore["paused_sales"] and restore["paused_draws"], restore

    async def _buy_online(self, name: str, *, event: str = "", signed: bool = True) -> Json:
        buyer = await self._check_out(event or self._concert, name)
        await self._pay(buyer, signed=signed)
        return buyer

    async def _check_out(self, event: str, name: str, **fields: Any) -> Json:
        """Order a ticket, and open its online payment."""
        buyer = await self.platform.register_guest(event, name, payment="online", **fields)
        payment = (await self.platform.post_action(buyer["link"], "online-payments"))["id"]
        await self._wait_for(f"/v1/events/{event}/online-payments", id=payment, state="open")
        return buyer | {"online_payment": payment}

    async def _pay(self, buyer: Json, *, signed: bool = True) -> None:
        """Unless `signed`, the provider's webhook has a wrong signature."""
        payment = buyer["online_payment"]
        self.provider.pay(self.provider.session_of(payment).id)
        _, _, content = self.provider.notices.pop()
        signature = self.provider.signature(content if signed else b"", self.clock.now_ms() / 1000)
        path = f"/payment-notices/stripe/{MERCHANT}"
        headers = {"stripe-signature": signature}
        assert (
            await self.platform.connect().post(path, content=content, headers=headers)
        ).is_success == signed
        await self._wait_for(f"/v1/events/{buyer['event']}/online-payments", id=payment, state="paid")

    async def _add_to_wallet(self, buyer: Json) -> None:
        file = await self.platform.connect().get(
            f"/r/{buyer['link']}/apple-wallet/{buyer['seats'][0]['number']}"
        )
        with zipfile.ZipFile(io.BytesIO(file.content)) as archive:
            content = json.loads(archive.read("pass.json"))
        device = f"/wallet/en/v1/devices/phone-1/registrations/{content['passTypeIdentifier']}"
        path = f"{device}/{content['serialNumber']}"
        authorization = f"ApplePass {content['authenticationToken']}"
        await self.platform.api("", "POST", path, {"pushToken": "abc123"}, authorization=authorization)
        self.platform.read_later("", device)
        self.platform.record_example(MERCHANT, email="paula@example.org")

    async def _import_long_list(self) -> None:
        """Import a list whose report needs its own record. No row is valid, which keeps the data small."""
        rows = "Name,Email\n" + "".join(
            f"Row {number},row{number}@\n" for number in range(limits.JOB_REPORT_ROWS + 1)
        )
        upload = await self._api("POST", self._concert_path("uploads"), content=rows, content_type="text/csv")
        column_mapping = {"columns": {"A": "name", "B": "email"}, "category": "seat"}
        await self.platform.wait_for_job(
            MERCHANT,
            await self._api("POST", self._concert_path(f"uploads/{upload['id']}/import"), column_mapping),
        )

    async def _exceed_mailbox_limit(self) -> None:
        """Change an order so often that its mails exceed the limit per mailbox."""
        guest = await self.platform.register_guest(self._concert, "Cem Changes", payment="transfer")
        for number in range(limits.MAILS_PER_MAILBOX_MAX + 1):
            change = {"contact": {"name": f"Cem Changes {number}"}}
            await self.platform.api("", "PATCH", f"/v1/registrations/{guest['link']}", change)

    async def _stall_refund(self) -> None:
        self.provider.read_only = True
        refund = {"payment": self._payer["online_payment"], "amount_minor": 700, "accept_less": True}
        await self.platform.post_action(self._payer["id"], "refunds", refund, who=MERCHANT)
        await self._wait_for("/v1/stalled-work", step_s=2)

    async def _bounce(self, mail_server: MailServer) -> None:
        async def are_all_sent() -> bool:
            return not await waiting_mails(self.platform)

        await self.platform.until(are_all_sent)
        mail_server.answers = {"RCPT": "550 5.1.1 No such user"}
        await self.platform.register_guest(self._concert, "Bo Bounce", payment="transfer")
        await self._wait_for("/v1/bounces")

    async def _queue_mails(self) -> None:
        """Queue order notifications, an organizer's message, and each kind of direct mail."""
        platform = self.platform
        await self._api("POST", self._concert_path("invitations"), {"addresses": "ines@example.org"})
        texts = {"en": {"subject": "Doors open early", "text": "Hello {{ name }}: {{ link }}"}}
        await self._api(
            "POST", self._concert_path("messages"), {"to": {}, "texts": texts, "send": {"when": "now"}}
        )
        for kind in ("event_invitation", "message"):  # first, because they are not queued behind a backlog
            await self._wait_for("/v1/notices", step_s=0, kind=kind)
        await platform.register_guest(self._concert, "Quentin Queued", payment="transfer", invoice=COMPANY)
        await self._api(
            "POST", "/v1/members", {"name": "Max Member", "email": "max@example.org", "role": "viewer"}
        )
        await self._api("POST", "/v1/templates/confirmed/en/test", {"to": "test@example.org"})
        await platform.post_action(self._payer["link"], "address", {"email": "paula.new@example.org"})
        _, dates = await platform.repeat_weekly(MERCHANT, await platform.create_event(MERCHANT, "yoga"), 2)
        booking = {
            "contact": {"name": "Bea Booking", "email": "bea@example.org"},
            "dates": [{"event": date, "seats": [{"category": "seat"}]} for date in dates],
        }
        await platform.api("", "POST", "/v1/bookings", booking, idempotency_key=new_idempotency_key())
        browser = platform.browser()
        await browser.open("/console/sign-in")
        await send(browser, {"email": "olive@example.org"})
        await self._wait_for("/v1/notices", kind="sign_in")

    async def _wait_for(self, path: str, step_s: float = 0.5, **fields: Any) -> None:
        """Advance the clock in steps until the list at `path` has an item with these fields."""

        async def is_listed() -> bool:
            await self.clock.later(step_s)
            return any(fields.items() <= item.items() for item in (await self._api("GET", path))["items"])

        await self.platform.until(is_listed)

    def _concert_path(self, part: str) -> str:
        return f"/v1/events/{self._concert}/{part}"

    async def _api(self, method: str, path: str, body: Any = None, **options: Any) -> Any:
        return await self.platform.api(MERCHANT, method, path, body, **options)
