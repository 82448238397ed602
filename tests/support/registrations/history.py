"""Stores notices (records of outgoing mails) for the ledger's facts, so that a registration's history lists
mails.
"""

from veltrix.domain.notices import addressees
from veltrix.ports.notification.notices import Notice, PlannedNotices


async def record_mail_notices(platform):
    """Record a mail notice for the first addressee of each fact, without the notification service."""
    facts = await platform.ledger.facts(partition=0, after_seq=0, limit=500)
    notices = [
        Notice(
            f"ntc_{fact.seq:032x}",
            "acme",
            fact.fact.event,
            partition=0,
            seq=fact.seq,
            kind=addressee.kind,
            registration=addressee.registration.id,
            recipient=addressee.recipient or "",
            channel="email",
            key_id=addressee.key_id,
            created_ms=fact.log_time_ms,
        )
        for fact in facts
        for addressee in addressees(fact.fact)[:1]
    ]
    await platform.notices.record(
        0, await platform.notices.position(0), facts[-1].seq, PlannedNotices(notices)
    )
