"""Checks that the link to join an online event reaches only holders of a valid ticket."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from email import message_from_bytes
from typing import cast

from veltrix.domain.facts import NumberedFact
from veltrix.domain.orders.registration import Registration, RegistrationStatus
from veltrix.ports.notification.channel import Mail
from veltrix.ports.notification.notices import Notice


def leaked_join_links(
    facts: Iterable[NumberedFact], notices: Iterable[Notice], mails: Mapping[str, Mail]
) -> Iterator[str]:
    """Report mails that reveal the join link to somebody without a ticket.

    A fact causes a notice (a queued notification), which is later rendered as the mail `mails[notice.id]`.
    The mail may therefore reflect any state of the registration from that fact on, and the recipient must
    have a confirmed ticket in at least one of these states.
    """
    urls: dict[str, str] = {}
    versions: defaultdict[str, list[tuple[int, Registration]]] = defaultdict(list)
    for numbered in facts:
        fact = numbered.fact
        if fact.event_after is not None and fact.event_after.spec.join_url:
            urls[fact.event] = fact.event_after.spec.join_url
        if fact.registration is not None:
            versions[fact.registration.id].append((numbered.seq, fact.registration))
    for notice in notices:
        if notice.event not in urls or notice.id not in mails:
            continue
        history = versions[notice.registration]
        index_at_notice = max(
            (index for index, (seq, _) in enumerate(history) if seq <= notice.seq), default=0
        )
        is_entitled = any(_has_ticket(notice.recipient, version) for _, version in history[index_at_notice:])
        if not is_entitled and urls[notice.event].encode() in _decode_mail(mails[notice.id]):
            yield f"notice {notice.id} ({notice.kind}) of {notice.registration} has the link to join"


def _has_ticket(person: str, registration: Registration) -> bool:
    people = {registration.person, *(ticket.person for ticket in registration.active_tickets())}
    return registration.status is RegistrationStatus.CONFIRMED and person in people


def _decode_mail(mail: Mail) -> bytes:
    """Return all decoded parts of a mail, with the folded lines of calendar entries joined."""
    parts = [part for part in message_from_bytes(mail.content).walk() if not part.is_multipart()]
    return b"".join(cast(bytes, part.get_payload(decode=True)) for part in parts).replace(b"\r\n ", b"")
