"""Builds sample notices. A notice is the stored record of a mail or webhook to deliver."""

from __future__ import annotations

from veltrix.domain.identifiers import notice_id
from veltrix.ports.notification.notices import WEBHOOK, Notice

EVENT = "evt_" + "0" * 32
REGISTRATION = "reg_" + "1" * 32
ENDPOINT = "ep_" + "2" * 32
BASE_TIME_MS = 1_900_000_000_000
"""An arbitrary base timestamp in milliseconds. Notice `seq` is created `seq` seconds later."""


def make_notice(seq: int, organizer: str = "acme", channel: str = WEBHOOK, **changes) -> Notice:
    recipient = ENDPOINT if channel == WEBHOOK else "hash-of-an-address"
    return Notice(
        id=notice_id(0, seq, recipient, channel),
        organizer=organizer,
        event=EVENT,
        partition=0,
        seq=seq,
        kind=changes.pop("kind", "registration.confirmed"),
        registration=REGISTRATION,
        recipient=recipient,
        channel=channel,
        key_id="",
        created_ms=BASE_TIME_MS + seq * 1000,
        **changes,
    )
