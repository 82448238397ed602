"""Records the dispute of an online payment in the accounts that have its money, and announces its changes.

The commands carry totals, and each of their facts leads to another check. So the accounts end up as the
provider reports, whatever is repeated or decided late.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from copy import deepcopy

from msgspec import UNSET

from veltrix.commands.gateway import CommandGateway
from veltrix.domain.accounts.account import Dispute, MoneySource, Pot, RefundStatus
from veltrix.domain.accounts.amounts import in_turn
from veltrix.domain.commands import RecordDispute
from veltrix.domain.identifiers import partition_of
from veltrix.domain.money.day_refunds import is_cancelled_midway
from veltrix.domain.orders.registration import SEATED
from veltrix.domain.rules_versions import Since
from veltrix.domain.statement import payable_minor, statement_of
from veltrix.encoding.change_webhooks import ChangeData, ChangeKind, PublicDispute
from veltrix.messaging.record_webhooks import RecordWebhooks
from veltrix.payments.online.holdings import Holding
from veltrix.payments.online.records import PaymentRecord, Submit
from veltrix.ports.errors import Unavailable
from veltrix.records.store import Record


class Disputes:
    def __init__(self, gateway: CommandGateway, submit: Submit, webhooks: RecordWebhooks) -> None:
        self._gateway = gateway
        self._submit = submit
        self._webhooks = webhooks

    async def follow(self, record: Record[PaymentRecord], holdings: Mapping[str, Holding]) -> PaymentRecord:
        """Returns the payment for the caller to store. If it has changed, the holdings may have too."""
        if record.value.dispute_status is None and record.value.dispute == record.value.announced_dispute:
            return record.value
        draft = Record(deepcopy(record.value), record.document)
        await self._announce(draft)
        value = draft.value
        is_lost = value.withdrawn_minor > 0 and not value.has_open_dispute
        partitions = {partition_of(holding.event.id) for holding in holdings.values()}
        if all([await self._gateway.has_rules(partition, Since.DISPUTES) for partition in partitions]):
            await self._record(draft, holdings, is_lost=is_lost)
            value.has_unpaid_tickets = is_lost and any(map(_has_unpaid_tickets, holdings.values()))
        else:
            value.is_old_dispute, value.has_unpaid_tickets = True, is_lost
        return value

    async def _announce(self, draft: Record[PaymentRecord]) -> None:
        value, document, status = draft.value, draft.document, draft.value.dispute_status
        if value.dispute != value.announced_dispute or value.announced_status not in (None, status):
            is_new = value.disputed and not value.announced_dispute[0]
            kind = ChangeKind.DISPUTE_OPENED if is_new else ChangeKind.DISPUTE_CHANGED
            dispute = PublicDispute(draft.id, value.registration, *value.dispute, value.currency, status)
            data = ChangeData(document.organizer, document.event, dispute=dispute)
            await self._webhooks.queue(kind, draft.id, f"{value.dispute_changes} {value.dispute}", data)
            value.dispute_changes += 1
        value.announced_dispute, value.announced_status = value.dispute, value.reported_status

    async def _record(
        self, draft: Record[PaymentRecord], holdings: Mapping[str, Holding], *, is_lost: bool
    ) -> None:
        value = draft.value
        recorded_minor = sum(map(_refunded_by_hand_minor, holdings.values())) if value.is_old_dispute else 0
        withdrawn_minor = max(0, value.withdrawn_minor - recorded_minor)
        offsets = _offsets(withdrawn_minor, holdings, is_lost=is_lost)
        for identity, holding in holdings.items():
            known = _dispute_of(holding)
            totals = withdrawn_minor if identity == value.registration else 0, offsets[identity]
            if totals != (known.withdrawn_minor, known.offset_minor):
                name = f"dispute/{identity}/{holding.registration.version}/{totals}"
                decided = await self._submit(draft, RecordDispute(identity, draft.id, *totals, is_lost), name)
                if decided is None:
                    raise Unavailable("the chargeback is not recorded yet")
                value.decided(decided)


def _offsets(withdrawn_minor: int, holdings: Mapping[str, Holding], *, is_lost: bool) -> Counter[str]:
    """By registration: first what is offset already, then what is refundable, and after a loss the rest."""
    offset, refundable, paying = [], [], []
    for identity, holding in holdings.items():
        refundable_minor = holding.line.owed_minor + holding.line.undecided_minor
        offset.append((identity, _dispute_of(holding).offset_minor))
        refundable.append((identity, refundable_minor))
        paying.append((identity, holding.unsent_minor - refundable_minor if is_lost else 0))
    offsets = Counter[str]()
    for identity, part_minor in in_turn(withdrawn_minor, [*offset, *refundable, *paying]):
        offsets[identity] += part_minor
    return offsets


def _dispute_of(holding: Holding) -> Dispute:
    account, payment = holding.registration.account, holding.line.payment.id
    disputes = () if account is UNSET else account.disputes
    return next((dispute for dispute in disputes if dispute.payment == payment), Dispute(payment))


def _refunded_by_hand_minor(holding: Holding) -> int:
    return sum(
        part.amount_minor
        for refund in holding.refunds.values()
        if refund.source is MoneySource.BY_HAND and refund.status is RefundStatus.SENT
        for part in refund.parts
        if part.payment == holding.line.payment.id
    )


def _has_unpaid_tickets(holding: Holding) -> bool:
    """Nothing is due for a cancelled course, but the days that took place are unpaid all the same."""
    registration, parts = holding.registration, _dispute_of(holding).parts
    if parts and is_cancelled_midway(holding.event) and registration.status in SEATED:
        return payable_minor(registration) > 0 or any(part.pot is Pot.FEE for part in parts)
    return bool(parts and statement_of(holding.event, registration).due_minor)
