"""Drives an online payment from checkout to completion.

A payment is a stored record that becomes due whenever it may need work. Any registration process then fetches
its status from the provider and submits the resulting command. Each step is idempotent and may be repeated
after a crash, because provider requests and commands have ids derived from the payment's id.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from copy import deepcopy
from functools import partial
from itertools import pairwise
from typing import Final, NamedTuple

from msgspec import UNSET

from veltrix.commands.event_cache import EventCache
from veltrix.commands.settings import LiveSettings
from veltrix.domain import limits
from veltrix.domain.commands import OpenPayment
from veltrix.domain.event import EventStatus
from veltrix.domain.facts import NumberedFact
from veltrix.domain.outcomes import Outcome
from veltrix.domain.registration import (
    ACTIVE,
    SEATED,
    MoneySource,
    PaymentState,
    Registration,
)
from veltrix.domain.rules.bookings import is_incomplete
from veltrix.observability.logging import get_logger
from veltrix.payments.online.accounts import AccountStore, StoredProviderAccount
from veltrix.payments.online.payer_mails import PayerRefundMails
from veltrix.payments.online.practice_provider import PRACTICE
from veltrix.payments.online.practice_tickets import PracticeTicketCleanup
from veltrix.payments.online.problems import PaymentProblemIndex
from veltrix.payments.online.purchases import Purchases, RecordedPaymentResult, opened_of
from veltrix.payments.online.records import (
    PaymentRecord,
    RefundReason,
    Stage,
    payment_id,
)
from veltrix.payments.online.refunds import OnlineRefundProcessor, left_of
from veltrix.payments.online.throttle import ProviderThrottle
from veltrix.ports.errors import OutcomeUnknown, PortError, Rejected, Unavailable
from veltrix.ports.payment_provider import Opening, ProviderPayment, ProviderPaymentState, TooManyRequests
from veltrix.ports.registration import Ports
from veltrix.records.store import Record, RecordStore
from veltrix.registrations.transfers import follow_transfers
from veltrix.schemas.personal_data import decrypt_registrations
from veltrix.web.links import Links
from veltrix.web.problems import Problem

_log = get_logger("registration")

_LEASE_MS: Final = 30_000
_LEFT_S: Final = _LEASE_MS / 1000 + 5.0
_LEFT_MAX_S: Final = 600.0
_SOON_MS: Final = 2_000
_PATIENCE_S: Final = 2.0
"""How long a person's request waits for the provider's turn."""
_JUST_PAID_MS: Final = 5_000
"""A notice so soon after a payment is about the payment itself. To look again would keep others waiting."""
_JUST_LOOKED_MS: Final = 5_000
_PAGE_LEAST_MS: Final = 31 * 60_000
_LOOKS_WAITING: Final = 2
_LOOK_MAX_S: Final = 60
_UNDECIDED_MS: Final = 60_000
_LOOKS_MS: Final = (180_000, 600_000, 3_600_000)
"""How often an open payment is looked up if nothing says that it changed: each of these until the payment is
as old as the next one."""
_DAY_MS: Final = limits.DAY_MS

Submit = Callable[[OpenPayment], Awaitable[object]]
"""Sends the command that begins a payment. Raises `Problem` if it is refused."""


class _Left(NamedTuple):
    """Until when a payment is left to other processes, in monotonic seconds, and for how long that is."""

    until_s: float
    for_s: float


class OnlinePayments:
    """Begins payments, and works on those that are due."""

    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        links: Links,
        event_cache: EventCache,
        records: RecordStore[PaymentRecord],
        accounts: AccountStore,
        purchases: Purchases,
        practice_tickets: PracticeTicketCleanup,
        payer_mails: PayerRefundMails | None,
    ) -> None:
        self._ports = ports
        self._settings = settings
        self._links = links
        self._event_cache = event_cache
        self.records = records
        self.accounts = accounts
        self.purchases = purchases
        self.practice_tickets = practice_tickets
        self.refunds = OnlineRefundProcessor(
            records, accounts, purchases.submit, self._turn, ports.clock, payer_mails
        )
        self.problems = PaymentProblemIndex(
            ports, links.signer, self.records, self.refunds, self.purchases.submit
        )
        self._paces: dict[str, ProviderThrottle] = {}
        self._wake = asyncio.Event()
        self._overpaid: dict[tuple[str, str], dict[str, int]] = {}
        """The versions of registrations that have too much money, by organizer and payment."""
        self._left: dict[str, _Left] = {}
        """Payments that failed here, and are left to other processes for a while. A process that does not
        reach every store would claim them again and again."""

    async def begin(
        self,
        organizer: str,
        registration: Registration,
        language: str,
        submit: Submit,
        *,
        at_door: bool = False,
        on_page: bool = False,
    ) -> Record[PaymentRecord]:
        """The payment of what a registration owes: the open one, or a new one. `at_door`: whoever pays it may
        not see the registration. `on_page`: they come back to a page in this language. On their own
        page, people pay for all dates that they booked together. Raises `Problem`."""
        owed_with = partial(self.purchases.owed_with, organizer, all_dates=on_page and not at_door)
        asked, together = registration, await owed_with(registration)
        opened = opened_of(together[0])
        known = None if opened is None else await self.records.get(organizer, opened.id)
        if known is not None:
            known = await self._soon(known)
            if known.value.stage is not Stage.CLOSED:
                return known
            together = await owed_with(await self._ports.queries.registration(asked.id) or asked)
        registration = together[0]
        account = await self.accounts.of(organizer)
        if account is None:
            raise Problem("no_payment_account")
        closes_ms = self._ports.clock.now_ms() + limits.PROVIDER_PAGE_MINUTES * 60_000
        value = PaymentRecord(registration.id, account.provider, language, closes_ms, at_door=at_door)
        value.payer, value.person, value.on_page = registration.box, registration.person, on_page
        value.one_mail = len(together) > 1 and not is_incomplete(registration)
        if is_incomplete(registration) or [each.id for each in together] != [asked.id]:
            value.dates = {each.id: 0 for each in together}
        record = await self._new(organizer, registration, value)
        if not value.dates:
            command = OpenPayment(registration.id, record.id, record.value.practice)
            await submit(command)  # if refused, `_open` forgets the record
        return await self._soon(record)

    async def _soon(self, record: Record[PaymentRecord]) -> Record[PaymentRecord]:
        """Do what can be done now. If many wait, leave it to `run`, and the page says how long it takes."""
        pace = self._pace(record.document.organizer)
        if record.value.stage is not Stage.WAITING:
            pace.left(record.id)
        elif pace.waits(record.id) or pace.wait_s > _PATIENCE_S:
            pace.joined(record.id)
            return record
        return await self.advance(record)

    async def opened(self, organizer: str, registration: Registration) -> Record[PaymentRecord] | None:
        """The payment that somebody may still make for a registration."""
        opened = opened_of(registration)
        found = None if opened is None else await self.records.get(organizer, opened.id)
        if found is not None and found.value.stage is not Stage.WAITING:
            self._pace(organizer).left(found.id)
        return found

    def wait_s(self, record: Record[PaymentRecord]) -> float:
        """How long it takes until the provider opens this payment."""
        if record.value.stage is not Stage.WAITING:
            return 0.0
        return self._pace(record.document.organizer).joined(record.id)

    async def advance(self, record: Record[PaymentRecord]) -> Record[PaymentRecord]:
        """Do what can be done now for a payment, and return it as it is then."""
        organizer, now_ms = record.document.organizer, self._ports.clock.now_ms()
        account = await self.accounts.of(organizer)
        bought = await self.purchases.of(record.value)
        if record.value.practice and (account is None or account.provider != PRACTICE):
            return await self.practice_tickets.delete(record)
        if account is None or not bought:
            return await self._changed(record, record.value, now_ms + _DAY_MS)
        account = account.at(record.value.provider)
        try:
            if record.value.stage is Stage.WAITING:
                return await self._open(record, bought, account)
            if record.value.stage is Stage.OPEN:
                return await self._look(record, bought, account)
            if record.value.stage is Stage.PAID:
                record = await self.problems.with_recorded(await self._look_again(record, account))
                holders = await self._holders(record.value, bought)
                late = [each.id for each in holders.values() if await self._came_late(each, record.id)]
                return await self.problems.update(await self.refunds.advance(record, holders, account, late))
            return await self._changed(record, record.value, 0)
        except OutcomeUnknown as error:
            _log.warning("payment_outcome_unknown", payment=record.id, error=str(error))
            value = deepcopy(record.value)
            value.attempt += 1
            return await self._changed(record, value, now_ms + _SOON_MS)
        except TooManyRequests:  # from all processes together
            self._pace(organizer).slow_down()
            waits = record.value.stage is Stage.WAITING  # and keeps its place before all who came later
            due_ms = record.document.created_ms if waits else now_ms
            return await self._changed(record, record.value, due_ms + _SOON_MS)
        except Unavailable as error:
            _log.warning("payment_provider_unavailable", payment=record.id, error=str(error))
            return await self._changed(record, record.value, now_ms + limits.PROVIDER_RETRY_S * 1000)

    async def poll_soon(self, organizer: str, registration: Registration) -> None:
        """Somebody is back who may have paid, and the provider's notice may be lost. Those who wait to pay
        come first."""
        record, now_ms = await self.opened(organizer, registration), self._ports.clock.now_ms()
        if record is None or record.value.stage is not Stage.OPEN:
            return
        quiet_ms = now_ms - max(record.value.looked_ms, record.document.created_ms)
        is_due = record.document.due_ms <= now_ms + _LEASE_MS
        if quiet_ms >= _JUST_LOOKED_MS and not is_due and self._pace(organizer).wait_s <= _PATIENCE_S:
            await self.records.change(record, record.value, due_ms=now_ms)
            self._wake.set()

    def learn(self, numbered: NumberedFact) -> None:
        """See from a fact whether an online payment has paid too much, or for nothing."""
        found = numbered.fact.registration
        if found is None or found.payment is UNSET or found.payment_state() is not PaymentState.REFUND_OWED:
            return
        for each in found.payment.money or ():
            if each.source is MoneySource.PROVIDER:
                versions = self._overpaid.setdefault((numbered.fact.organizer, each.reference), {})
                versions[found.id] = found.version
                self._wake.set()

    async def due_now(self, organizer: str, payment: str, versions: Mapping[str, int] | None = None) -> None:
        """Look at a payment soon, because something happened to it at the provider, or to registrations that
        have its money since these versions."""
        now_ms = self._ports.clock.now_ms()
        while (found := await self.records.get(organizer, payment)) is not None:
            for registration, version in (versions or {}).items():
                found.value.saw(registration, version)
            if versions is None and now_ms >= found.value.paid_ms + _JUST_PAID_MS:
                found.value.looked_ms = 0
            if await self.records.change(found, found.value, due_ms=now_ms) is not None:
                break  # else somebody has just worked on it, perhaps before it happened
        self._wake.set()

    async def run(self) -> None:
        """Work on payments that are due, until cancelled."""
        while True:
            self._wake.clear()
            try:
                while self._overpaid:
                    organizer, payment = of = next(iter(self._overpaid))
                    versions = dict(self._overpaid[of])
                    await self.due_now(organizer, payment, versions)  # if this fails, it is repeated
                    if self._overpaid[of] == versions:
                        del self._overpaid[of]
                worked = await self._work()
            except PortError as error:
                _log.warning("payments_not_read", error=str(error))
                worked = 0
            if not worked:
                with suppress(TimeoutError):
                    async with asyncio.timeout(limits.JOB_POLL_S):
                        await self._wake.wait()

    async def _work(self) -> int:
        """Claim payments that are due, and work on them side by side."""
        now_ms, now_s = self._ports.clock.now_ms(), self._ports.clock.monotonic_s()
        self._left = {name: left for name, left in self._left.items() if left.until_s + _LEFT_MAX_S > now_s}
        leaves = {name for name, left in self._left.items() if left.until_s > now_s}
        due = await self.records.due(now_ms, limits.PROVIDER_REQUESTS_AT_ONCE + len(leaves))
        found = [each for each in due if each.id not in leaves][: limits.PROVIDER_REQUESTS_AT_ONCE]
        if len(found) < limits.PROVIDER_REQUESTS_AT_ONCE:
            for pace in self._paces.values():
                pace.nobody_waits()
        lease = {"due_ms": now_ms + _LEASE_MS}
        claimed = await asyncio.gather(*(self.records.change(each, each.value, **lease) for each in found))
        await asyncio.gather(*(self._tried(each) for each in claimed if each is not None))
        return len(found)

    async def _tried(self, record: Record[PaymentRecord]) -> None:
        try:
            await self.advance(record)
            self._left.pop(record.id, None)
        except (PortError, Problem) as error:  # the lease runs out, and the step is repeated
            _log.warning("payment_interrupted", payment=record.id, error=str(error))
            before = self._left.get(record.id)
            for_s = _LEFT_S if before is None else min(2 * before.for_s, _LEFT_MAX_S)
            self._left[record.id] = _Left(self._ports.clock.monotonic_s() + for_s, for_s)
        except Exception:
            _log.exception("payment_failed", payment=record.id)

    async def _holders(self, value: PaymentRecord, bought: list[Registration]) -> dict[str, Registration]:
        """The registrations that may have money of a payment, by id: what it paid for, and those that got
        tickets from that."""
        queries = self._ports.queries
        holders = {each.id: each for each in bought}
        for each in bought:
            holders |= {taker.id: taker for taker in await follow_transfers(queries, each)}
        for identity in value.versions.keys() - holders.keys():
            if (found := await queries.registration(identity)) is not None:
                holders[identity] = found
        return holders

    async def _new(
        self, organizer: str, registration: Registration, value: PaymentRecord
    ) -> Record[PaymentRecord]:
        """The record of a new payment, stored before anything happens to it."""
        now_ms = self._ports.clock.now_ms()
        record = self.records.new(
            organizer,
            payment_id(registration),
            value,
            now_ms,
            event=registration.event,
            due_ms=now_ms + _SOON_MS,
        )
        (added,) = await self.records.add(record)
        return record if added else await self.records.get(organizer, record.id) or record

    async def _open(
        self, record: Record[PaymentRecord], found: Sequence[Registration], account: StoredProviderAccount
    ) -> Record[PaymentRecord]:
        """Open the payment at the provider, once the decider knows it."""
        now_ms, bought = self._ports.clock.now_ms(), await self.purchases.begun(record, found)
        if not bought:
            young = now_ms < record.document.created_ms + _UNDECIDED_MS
            if bought is None or (young and not record.value.dates):
                return await self._changed(record, record.value, now_ms + _SOON_MS)
            record = await self._closed(record)
            if record.value.stage is Stage.CLOSED:  # the next try may have its id
                await self.records.remove(record.document.organizer, record.id)
            return record
        if not await self._all_wanted(record, bought):  # somebody gave up while they waited
            return await self._closed(record)
        value = deepcopy(record.value)
        if value.closes_ms < now_ms + _PAGE_LEAST_MS:  # somebody waited long, and the provider would refuse
            value.closes_ms, value.attempt = now_ms + limits.PROVIDER_PAGE_MINUTES * 60_000, value.attempt + 1
            record = await self._changed(record, value, record.document.due_ms)
        parts = {each.id: opened.amount_minor for each in bought if (opened := opened_of(each)) is not None}
        value.amount_minor, value.currency = sum(parts.values()), bought[0].seats[0].currency
        value.dates = parts if value.dates else {}
        opening = await self._opening(record, value, bought[0])
        pace = self._pace(record.document.organizer)
        await pace.turn()
        pace.left(record.id)
        try:
            page = await self.accounts.providers[value.provider].open(account.opened, opening)
        except Rejected as error:
            _log.warning("payment_not_opened", payment=record.id, error=str(error))
            return await self._closed(record, problem=str(error))
        value.stage, value.provider_id, value.url = Stage.OPEN, page.id, page.url
        return await self._changed(record, value, self._next_look_ms(record, bought))

    async def _opening(
        self, record: Record[PaymentRecord], value: PaymentRecord, registration: Registration
    ) -> Opening:
        document = record.document
        entry = await self._event_cache.latest(document.event)
        (data,) = await decrypt_registrations(self._ports.vault, [registration])
        back = self._links.page(self._links.signer.link(registration.id, registration.holder))
        if value.at_door:
            back = self._links.payer_page(registration)
        back += f"/paid?lang={value.language}" if value.on_page else "/paid"
        notices = f"{self._settings.current.base_url}/payment-notices/{value.provider}/{document.organizer}"
        return Opening(
            record.id,
            value.attempt,
            value.amount_minor,
            value.currency,
            entry.event.spec.title.best(value.language)[: limits.PROVIDER_TITLE_MAX_CHARS],
            "" if data.person is None or value.at_door else data.person.email,
            value.language,
            back,
            back,
            notices,
            value.closes_ms,
        )

    async def _look(
        self, record: Record[PaymentRecord], bought: list[Registration], account: StoredProviderAccount
    ) -> Record[PaymentRecord]:
        """Ask the provider what became of an open payment. Close it first if it is not wanted any more."""
        value = deepcopy(record.value)
        provider = self.accounts.providers[value.provider]
        await self._pace(record.document.organizer).turn()
        if await self._all_wanted(record, bought):
            found = await provider.look(account.opened, value.provider_id)
        else:
            found = await provider.close(account.opened, value.provider_id)
        if found.state is ProviderPaymentState.PAID:
            return await self._paid(record, bought, found)
        if found.state is ProviderPaymentState.CLOSED:
            return await self._closed(record)
        value.looked_ms = self._ports.clock.now_ms()
        return await self._changed(record, value, self._next_look_ms(record, bought))

    async def _look_again(
        self, record: Record[PaymentRecord], account: StoredProviderAccount
    ) -> Record[PaymentRecord]:
        """Read the fee and whether somebody disputes a payment that was made: both may be known later."""
        now_ms, value = self._ports.clock.now_ms(), deepcopy(record.value)
        if now_ms < value.looked_ms + _DAY_MS:
            return record
        await self._pace(record.document.organizer).turn()
        try:
            found = await self.accounts.providers[value.provider].look(account.opened, value.provider_id)
        except Rejected as error:  # such as with the key of another account
            _log.warning("payment_not_read", payment=record.id, error=str(error))
        else:
            value.disputed, value.withdrawn_minor = found.disputed, found.withdrawn_minor
            value.fee_minor = value.fee_minor if found.fee_minor is None else found.fee_minor
        value.looked_ms = now_ms
        return await self._changed(record, value, now_ms)

    async def _paid(
        self, record: Record[PaymentRecord], bought: Sequence[Registration], found: ProviderPayment
    ) -> Record[PaymentRecord]:
        """Record the money. What cannot have it gives it back."""
        recorded = await self.purchases.paid(record, bought, found.paid_minor)
        if recorded is None:
            return await self._changed(record, record.value, self._ports.clock.now_ms() + _SOON_MS)
        while True:
            value = await self._with_money(record, found, recorded)
            changed = await self.records.change(record, value, due_ms=value.paid_ms)
            if changed is not None:
                return changed
            latest = await self.records.get(record.document.organizer, record.id)
            if latest is None or latest.value.stage is not Stage.OPEN:
                return latest or record
            record = latest  # the provider's notice came at the same moment

    async def _with_money(
        self, record: Record[PaymentRecord], found: ProviderPayment, recorded: Sequence[RecordedPaymentResult]
    ) -> PaymentRecord:
        """The payment once it was made, with the refunds that follow at once."""
        now_ms, value = self._ports.clock.now_ms(), deepcopy(record.value)
        value.stage, value.url, value.paid_ms, value.looked_ms = Stage.PAID, "", now_ms, now_ms
        value.amount_minor, value.reference = found.paid_minor, found.reference
        value.fee_minor, value.disputed = found.fee_minor, found.disputed
        for registration, amount_minor, settled in recorded:
            after = value.decided(settled)
            if settled.decision.outcome is not Outcome.ACCEPTED:
                _log.error("payment_not_recorded", payment=record.id, reason=settled.decision.detail)
                refund = self.refunds.add(value, record.id, amount_minor, RefundReason.TOO_LATE, registration)
                refund.recorded = False
            elif after is not None and await self._is_gone(after):
                self.refunds.add_rest(
                    value, record.id, left_of(after, record.id), RefundReason.TOO_LATE, after
                )
        return value

    async def _closed(self, record: Record[PaymentRecord], problem: str = "") -> Record[PaymentRecord]:
        """Tell the decider that nobody can make this payment any more."""
        now_ms, value = self._ports.clock.now_ms(), deepcopy(record.value)
        if not await self.purchases.closed(record):
            return await self._changed(record, value, now_ms + _SOON_MS)
        value.stage, value.url, value.problem = Stage.CLOSED, "", problem
        expires_ms = now_ms + limits.PAYMENT_CLOSED_KEPT_DAYS * _DAY_MS
        changed = await self.records.change(record, value, due_ms=0, expires_ms=expires_ms)
        return changed or await self._latest(record)

    async def _is_gone(self, found: Registration) -> bool:
        """Whether a registration cannot have tickets any more."""
        entry = await self._event_cache.latest(found.event)
        return found.status not in ACTIVE or entry.event.status is EventStatus.CANCELLED

    async def _came_late(self, found: Registration, payment: str) -> bool:
        """Whether a registration got money of this payment after its event was cancelled."""
        event = (await self._event_cache.latest(found.event)).event
        if event.status is not EventStatus.CANCELLED or found.payment is UNSET:
            return False
        own = [each for each in found.payment.money or () if each.reference == payment]
        return any(each.at_ms is not UNSET and each.at_ms >= event.changed_ms for each in own)

    async def _all_wanted(self, record: Record[PaymentRecord], bought: Sequence[Registration]) -> bool:
        """Whether people may still make a payment."""
        wanted = [self._is_wanted(record, each) and not await self._is_gone(each) for each in bought]
        return all(wanted)

    def _is_wanted(self, record: Record[PaymentRecord], registration: Registration) -> bool:
        """Whether an open payment is still for what the registration owes, and in time."""
        opened = opened_of(registration)
        if opened is None or opened.id != record.id or registration.status not in SEATED:
            return False
        if opened.closing_until_ms is not UNSET:
            return False
        assert registration.payment is not UNSET, "it has an open payment"
        if registration.total_minor() - registration.payment.paid_minor != opened.amount_minor:
            return False
        ends_ms = registration.hold_deadline_ms
        return ends_ms is None or self._ports.clock.now_ms() < ends_ms

    def _next_look_ms(self, record: Record[PaymentRecord], bought: list[Registration]) -> int:
        """When to look next: when a hold ends, at the latest. People who come back do not put it off."""
        now_ms = self._ports.clock.now_ms()
        age_ms = now_ms - record.document.created_ms
        every_ms = next((ms for ms, until_ms in pairwise(_LOOKS_MS) if age_ms < until_ms), _LOOKS_MS[-1])
        return min([now_ms + every_ms, *(each.hold_deadline_ms for each in bought if each.hold_deadline_ms)])

    async def _changed(
        self, record: Record[PaymentRecord], value: PaymentRecord, due_ms: int
    ) -> Record[PaymentRecord]:
        """The stored change, or what somebody else stored meanwhile."""
        return await self.records.change(record, value, due_ms=due_ms) or await self._latest(record)

    async def _latest(self, record: Record[PaymentRecord]) -> Record[PaymentRecord]:
        return await self.records.get(record.document.organizer, record.id) or record

    async def _turn(self, organizer: str) -> None:
        """Wait until the organizer's provider takes another request."""
        await self._pace(organizer).turn()

    def _pace(self, organizer: str) -> ProviderThrottle:
        return self._paces.setdefault(organizer, ProviderThrottle(self._ports.clock))


def ask_again_s(wait_s: float) -> int:
    """When to ask again for a payment that waits so long. Thousands who wait would else take the time of
    those who register."""
    return round(min(max(wait_s / _LOOKS_WAITING, _SOON_MS / 1000), _LOOK_MAX_S))
