"""Creates mail records, so that a registration's history can list them."""

from veltrix.domain.notices import addressees
from veltrix.ports.notification.notices import Notice, Planned


async def record_mail_notices(platform):
    """Record a mail notice for the first addressee of each fact, without the notification service."""
    facts = await platform.ledger.facts(0, 0, 500)
    notices = [
        Notice(
            f"ntc_{fact.seq:032x}",
            "acme",
            fact.fact.event,
            0,
            fact.seq,
            addressee.kind,
            addressee.registration.id,
            addressee.recipient or "",
            "email",
            addressee.key_id,
            fact.log_time_ms,
        )
        for fact in facts
        for addressee in addressees(fact.fact)[:1]
    ]
    await platform.notices.record(0, await platform.notices.position(0), facts[-1].seq, Planned(notices))
