"""Mails in a registration's history."""

from veltrix.domain.notices import addressees
from veltrix.ports.notification.notices import Notice, Planned


async def mail(house):
    """Record the notices of all facts, as notification does."""
    facts = await house.ledger.facts(0, 0, 500)
    notices = [
        Notice(f"ntc_{fact.seq:032x}", "acme", fact.fact.event, 0, fact.seq, each.kind, each.registration.id,
               each.recipient or "", "email", each.key_id, fact.log_time_ms)
        for fact in facts
        for each in addressees(fact.fact)[:1]
    ]  # fmt: skip
    await house.notices.record(0, await house.notices.position(0), facts[-1].seq, Planned(notices))
