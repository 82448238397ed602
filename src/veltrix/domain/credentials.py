"""Creates and verifies the signed tokens in links, ticket codes and receipts. Tokens are never stored.

Each token is `prefix + base32(payload + tag)`, where the tag is an HMAC-SHA256 cut to 80 bits. Base32 in one
letter case lets people read tokens aloud.

A link must stop working when Ada transfers her ticket to Ben. Her registration therefore stores a counter,
the holder version (`holder`), which each transfer raises. The tag covers this counter, but the token does not
contain it. So callers parse a token (`read_*`), look up the current holder version, and then check the tag
(`verify_*`). Tokens that need no lookup are verified by `read_*` itself.
"""

from __future__ import annotations

import base64
import hashlib
import hmac
from functools import lru_cache
from typing import Final, NamedTuple

from veltrix.domain.identifiers import COMMAND, EVENT, NOTICE, REGISTRATION, id_bytes

_TAG_BYTES: Final = 10
_ID_BYTES: Final = 16
_BLOCK_BYTES: Final = 64
"""The block size of SHA-256, to which HMAC pads its key."""
LINK_PREFIX: Final = "r1"
TICKET_LINK_PREFIX: Final = "s1"
ORDER_LINK_PREFIX: Final = "c1"
OFFER_PREFIX: Final = "o1"
PREVIEW_PREFIX: Final = "p1"
TICKET_PREFIX: Final = "T1"
_TICKET_NUMBER_CHARS: Final = 7
"""Seven Base32 letters hold 35 bits, which cover the four bytes of a ticket number."""
RECEIPT_PREFIX: Final = "d1"
UNSUBSCRIBE_PREFIX: Final = "u1"
BOUNCE_PREFIX: Final = "b1"
PAYER_PREFIX: Final = "m1"
INVITATION_PREFIX: Final = "i1"


class Link(NamedTuple):
    """The content of a registration's link: the registration's id, and a tag that must still be verified."""

    registration: str
    tag: bytes


class TicketLink(NamedTuple):
    """The content of the private link of a single ticket: a tag that must still be verified."""

    registration: str
    ticket_number: int
    tag: bytes


_BY_CONTACT_BIT: Final = 1 << 31
"""The top bit of an offer's four expiry bytes. No real expiry reaches it, so it stores `by_contact`."""


class Offer(NamedTuple):
    """A parsed offer to transfer a ticket. The tag must still be verified."""

    registration: str
    ticket_number: int
    until_h: int
    """The expiry time, in hours since the epoch."""
    tag: bytes
    by_contact: bool = False
    """Whether the person who registered made the offer, rather than the attendee named on the ticket."""


class Preview(NamedTuple):
    """The content of the link to a draft. The tag must still be verified."""

    event: str
    tag: bytes


class InvitationLink(NamedTuple):
    """The content of the link of an invitation. The tag must still be verified."""

    event: str
    number: int
    tag: bytes


class TicketCode(NamedTuple):
    """The content of a ticket code: the ticket's number, and a tag that must still be verified."""

    ticket_number: int
    tag: bytes


class Receipt(NamedTuple):
    """The content of a verified receipt: the id of a queued request and its position in the command log."""

    command: str
    partition: int
    offset: int


def _encode_expiry(until_h: int, *, by_contact: bool) -> bytes:
    """Encode an offer's expiry time and its `by_contact` flag."""
    flag = _BY_CONTACT_BIT if by_contact else 0
    return (until_h + flag).to_bytes(4, "big")


_BASE32_LETTERS: Final = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"
# For a character outside the alphabet, `find` returns -1, which selects the final "?".
_DECODE_TABLE: Final = bytes(
    b"0123456789ABCDEFGHIJKLMNOPQRSTUV?"[_BASE32_LETTERS.find(bytes([code]).upper())] for code in range(256)
)
"""Translates our letters to the digits of `int(text, 32)`, and all other characters to an invalid one."""


class _TagSigner:
    """HMAC-SHA256 (RFC 2104) for one purpose. Reuses the hash state after the key, which is three times
    faster."""

    __slots__ = ("_inner", "_outer")

    def __init__(self, secret: bytes, purpose: bytes) -> None:
        key = hashlib.sha256(secret).digest() if len(secret) > _BLOCK_BYTES else secret
        key = key.ljust(_BLOCK_BYTES, b"\0")
        self._inner = hashlib.sha256(bytes(byte ^ 0x36 for byte in key) + purpose + b"\0")
        self._outer = hashlib.sha256(bytes(byte ^ 0x5C for byte in key))

    def sign(self, payload: bytes, holder: int = 0) -> bytes:
        """The tag of a payload for a holder version."""
        inner, outer = self._inner.copy(), self._outer.copy()
        inner.update(payload + holder.to_bytes(4, "big"))
        outer.update(inner.digest())
        return outer.digest()[:_TAG_BYTES]


class Signer:
    """Creates and verifies links, ticket codes and tokens with one secret of at least 32 bytes."""

    __slots__ = (
        "_bounces",
        "_invitations",
        "_links",
        "_mail_codes",
        "_offers",
        "_order_links",
        "_payers",
        "_previews",
        "_receipts",
        "_ticket_links",
        "_tickets",
        "_unsubscribes",
        "secret",
    )  # fmt: skip

    def __init__(self, secret: bytes) -> None:
        self.secret = secret
        self._links = _TagSigner(secret, b"link")
        self._ticket_links = _TagSigner(secret, b"seat link")
        self._order_links = _TagSigner(secret, b"order link")
        self._mail_codes = _TagSigner(secret, b"mail code")
        self._offers = _TagSigner(secret, b"offer")
        self._previews = _TagSigner(secret, b"preview")
        self._tickets = _TagSigner(secret, b"ticket")
        self._receipts = _TagSigner(secret, b"receipt")
        self._unsubscribes = _TagSigner(secret, b"choice")
        self._bounces = _TagSigner(secret, b"bounce")
        self._payers = _TagSigner(secret, b"payer")
        self._invitations = _TagSigner(secret, b"invitation")

    def link(self, registration: str, holder: int) -> str:
        """The link of a registration for its current holder."""
        raw = id_bytes(registration)
        return LINK_PREFIX + _encode(raw + self._links.sign(raw, holder)).lower()

    def read_link(self, text: str) -> Link | None:
        """The content of a link, or None if the text does not have the format of one."""
        raw = _decode(text, LINK_PREFIX, _ID_BYTES + _TAG_BYTES)
        if raw is None:
            return None
        return Link(REGISTRATION + raw[:_ID_BYTES].hex(), raw[_ID_BYTES:])

    def verify_link(self, link: Link, holder: int) -> bool:
        """Whether the link belongs to the current holder."""
        return hmac.compare_digest(link.tag, self._links.sign(id_bytes(link.registration), holder))

    def mail_code(self, registration: str, holder: int, person: str) -> str:
        """Return a code that appears only in mails to this contact, and so proves that they receive them."""
        return _encode(self._mail_codes.sign(id_bytes(registration) + person.encode(), holder)).lower()

    def ticket_link(self, registration: str, ticket_number: int, holder: int) -> str:
        """Return a ticket's private link for this holder version."""
        raw = id_bytes(registration) + ticket_number.to_bytes(4, "big")
        return TICKET_LINK_PREFIX + _encode(raw + self._ticket_links.sign(raw, holder)).lower()

    def read_ticket_link(self, text: str) -> TicketLink | None:
        """Parse a ticket link; None if it is malformed."""
        # The registration id is followed by the ticket number (4 bytes).
        raw = _decode(text, TICKET_LINK_PREFIX, _ID_BYTES + 4 + _TAG_BYTES)
        if raw is None:
            return None
        number = int.from_bytes(raw[_ID_BYTES : _ID_BYTES + 4], "big")
        return TicketLink(REGISTRATION + raw[:_ID_BYTES].hex(), number, raw[_ID_BYTES + 4 :])

    def verify_ticket_link(self, link: TicketLink, holder: int) -> bool:
        """Whether the link belongs to the ticket's current holder."""
        raw = id_bytes(link.registration) + link.ticket_number.to_bytes(4, "big")
        return hmac.compare_digest(link.tag, self._ticket_links.sign(raw, holder))

    def order_link(self, registration: str, holder: int) -> str:
        """Return the link for a former holder who has transferred the registration.

        The link shows their order but no tickets. `holder` is the holder version that they had.
        """
        raw = id_bytes(registration)
        return ORDER_LINK_PREFIX + _encode(raw + self._order_links.sign(raw, holder)).lower()

    def read_order_link(self, text: str) -> Link | None:
        """Parse an order link; None if it is malformed."""
        raw = _decode(text, ORDER_LINK_PREFIX, _ID_BYTES + _TAG_BYTES)
        return None if raw is None else Link(REGISTRATION + raw[:_ID_BYTES].hex(), raw[_ID_BYTES:])

    def verify_order_link(self, link: Link, holder: int) -> bool:
        return hmac.compare_digest(link.tag, self._order_links.sign(id_bytes(link.registration), holder))

    def offer(
        self,
        registration: str,
        ticket_number: int,
        holders: tuple[int, int],
        until_h: int,
        *,
        by_contact: bool = False,
    ) -> str:
        """Return an offer to take over a ticket.

        `holders` are the holder versions of the registration and the ticket; a change of either voids it.
        """
        raw = (
            id_bytes(registration)
            + ticket_number.to_bytes(4, "big")
            + _encode_expiry(until_h, by_contact=by_contact)
        )
        return OFFER_PREFIX + _encode(raw + self._offers.sign(raw + _encode_holder_versions(holders))).lower()

    def read_offer(self, text: str) -> Offer | None:
        """The content of an offer, or None if the text does not have the format of one."""
        # The registration id is followed by the ticket number (4 bytes) and the expiry (4 bytes).
        raw = _decode(text, OFFER_PREFIX, _ID_BYTES + 8 + _TAG_BYTES)
        if raw is None:
            return None
        number_bytes, expiry_bytes = raw[_ID_BYTES : _ID_BYTES + 4], raw[_ID_BYTES + 4 : _ID_BYTES + 8]
        registration = REGISTRATION + raw[:_ID_BYTES].hex()
        number, flagged_hours = int.from_bytes(number_bytes, "big"), int.from_bytes(expiry_bytes, "big")
        return Offer(
            registration,
            number,
            flagged_hours & ~_BY_CONTACT_BIT,
            raw[-_TAG_BYTES:],
            by_contact=bool(flagged_hours & _BY_CONTACT_BIT),
        )

    def verify_offer(self, offer: Offer, holders: tuple[int, int]) -> bool:
        """Whether the offer was made by the ticket's present holder."""
        expiry_bytes = _encode_expiry(offer.until_h, by_contact=offer.by_contact)
        raw = id_bytes(offer.registration) + offer.ticket_number.to_bytes(4, "big") + expiry_bytes
        return hmac.compare_digest(offer.tag, self._offers.sign(raw + _encode_holder_versions(holders)))

    def payer_token(self, registration: str, holder: int) -> str:
        """Return a token that only allows paying for a registration."""
        raw = id_bytes(registration)
        return PAYER_PREFIX + _encode(raw + self._payers.sign(raw, holder)).lower()

    def read_payer(self, text: str) -> Link | None:
        """Parse a payer token; None if it is malformed."""
        raw = _decode(text, PAYER_PREFIX, _ID_BYTES + _TAG_BYTES)
        return None if raw is None else Link(REGISTRATION + raw[:_ID_BYTES].hex(), raw[_ID_BYTES:])

    def verify_payer(self, link: Link, holder: int) -> bool:
        """Whether the payer token was created for the registration's current holder."""
        return hmac.compare_digest(link.tag, self._payers.sign(id_bytes(link.registration), holder))

    def preview(self, event: str, number: int) -> str:
        """Return the preview link of a draft. Each `number` gives a different link."""
        raw = id_bytes(event)
        return PREVIEW_PREFIX + _encode(raw + self._previews.sign(raw, number)).lower()

    def read_preview(self, text: str) -> Preview | None:
        """Parse a preview link; None if it is malformed."""
        raw = _decode(text, PREVIEW_PREFIX, _ID_BYTES + _TAG_BYTES)
        return None if raw is None else Preview(EVENT + raw[:_ID_BYTES].hex(), raw[_ID_BYTES:])

    def verify_preview(self, preview: Preview, number: int) -> bool:
        """Whether the link has this number."""
        return hmac.compare_digest(preview.tag, self._previews.sign(id_bytes(preview.event), number))

    def invitation(self, event: str, number: int, person: str) -> str:
        """Return the link of an invitation. `person` is the hash of the invitee's e-mail address.

        The tag covers `person`, because after a restore from backup somebody else may get the same `number`.
        """
        raw = id_bytes(event) + number.to_bytes(4, "big")
        return INVITATION_PREFIX + _encode(raw + self._invitations.sign(raw + person.encode())).lower()

    def read_invitation(self, text: str) -> InvitationLink | None:
        """Parse an invitation link; None if it is malformed."""
        raw = _decode(text, INVITATION_PREFIX, _ID_BYTES + 4 + _TAG_BYTES)
        if raw is None:
            return None
        number = int.from_bytes(raw[_ID_BYTES:-_TAG_BYTES], "big")
        return InvitationLink(EVENT + raw[:_ID_BYTES].hex(), number, raw[-_TAG_BYTES:])

    def verify_invitation(self, link: InvitationLink, person: str) -> bool:
        raw = id_bytes(link.event) + link.number.to_bytes(4, "big")
        return hmac.compare_digest(link.tag, self._invitations.sign(raw + person.encode()))

    def ticket_code(self, event: str, ticket_number: int, holder: int) -> str:
        """Return a ticket's code for its current holder."""
        number = ticket_number.to_bytes(4, "big")
        return TICKET_PREFIX + _encode(number + self._tickets.sign(id_bytes(event) + number, holder))

    def read_ticket(self, text: str) -> TicketCode | None:
        """The content of a ticket code, or None if the text does not have the format of one."""
        raw = _decode(text, TICKET_PREFIX, 4 + _TAG_BYTES)
        if raw is None:
            return None
        return TicketCode(int.from_bytes(raw[:4], "big"), raw[4:])

    @staticmethod
    def ticket_number_of(text: str) -> int | None:
        """Return the ticket number in a ticket code or its first half; None if the text is neither."""
        code = "".join(text.split()).upper()
        payload = code[len(TICKET_PREFIX) :]
        if not code.startswith(TICKET_PREFIX) or len(payload) < _TICKET_NUMBER_CHARS or not payload.isalnum():
            return None
        try:
            return int.from_bytes(base64.b32decode(payload[:_TICKET_NUMBER_CHARS] + "=")[:4], "big")
        except ValueError:
            return None

    def verify_ticket(self, ticket: TicketCode, event: str, holder: int) -> bool:
        """Whether the code belongs to the current holder of a ticket for this event."""
        payload = id_bytes(event) + ticket.ticket_number.to_bytes(4, "big")
        return hmac.compare_digest(ticket.tag, self._tickets.sign(payload, holder))

    def receipt(self, command: str, partition: int, offset: int) -> str:
        """Return the token with which a client fetches the outcome of a request queued in the command log."""
        raw = id_bytes(command) + partition.to_bytes(2, "big") + offset.to_bytes(8, "big")
        return RECEIPT_PREFIX + _encode(raw + self._receipts.sign(raw)).lower()

    def read_receipt(self, text: str) -> Receipt | None:
        """The content of a receipt, or None if it is invalid."""
        # The command id is followed by the partition (2 bytes) and the offset (8 bytes).
        raw = _decode(text, RECEIPT_PREFIX, _ID_BYTES + 10 + _TAG_BYTES)
        if raw is None:
            return None
        payload, tag = raw[:-_TAG_BYTES], raw[-_TAG_BYTES:]
        if not hmac.compare_digest(tag, self._receipts.sign(payload)):
            return None
        command = COMMAND + payload[:_ID_BYTES].hex()
        return Receipt(command, int.from_bytes(payload[16:18], "big"), int.from_bytes(payload[18:], "big"))

    def unsubscribe_token(self, organizer: str, address: str, category: str) -> str:
        """A token to unsubscribe from an organizer's mails of one category. `address` is the hash of the
        e-mail address (`sealing.AddressHashes`). It does not expire and gives access to nothing else."""
        raw = bytes.fromhex(address)
        return (
            UNSUBSCRIBE_PREFIX
            + _encode(raw + self._unsubscribes.sign(raw + _unsubscribe_scope(organizer, category))).lower()
        )

    def read_unsubscribe_token(self, text: str, organizer: str, category: str) -> str | None:
        """Return the address hash in an unsubscribe token, or None if the token is invalid."""
        raw = _decode(text, UNSUBSCRIBE_PREFIX, _ID_BYTES + _TAG_BYTES)
        if raw is None:
            return None
        address, tag = raw[:_ID_BYTES], raw[_ID_BYTES:]
        expected_tag = self._unsubscribes.sign(address + _unsubscribe_scope(organizer, category))
        return address.hex() if hmac.compare_digest(tag, expected_tag) else None

    def bounce_token(self, notice: str) -> str:
        """A token in the envelope sender of a mail, which identifies the notice when the mail bounces."""
        raw = id_bytes(notice)
        return BOUNCE_PREFIX + _encode(raw + self._bounces.sign(raw)).lower()

    def read_bounce(self, text: str) -> str | None:
        """Return the notice id in a bounce token; None if the token is invalid."""
        raw = _decode(text, BOUNCE_PREFIX, _ID_BYTES + _TAG_BYTES)
        if raw is None:
            return None
        payload, tag = raw[:_ID_BYTES], raw[_ID_BYTES:]
        if not hmac.compare_digest(tag, self._bounces.sign(payload)):
            return None
        return NOTICE + payload.hex()


@lru_cache(maxsize=256)  # each ticket's QR code has it
def short_event(event: str) -> str:
    """An event's id as 26 letters and digits that people can type, for links in QR codes."""
    return _encode(id_bytes(event))


def read_short_event(text: str) -> str | None:
    """Parse the result of `short_event` into an event id; None if it is malformed."""
    raw = _decode(text, "", _ID_BYTES)
    return None if raw is None else EVENT + raw.hex()


def ticket_url(base_url: str, event: str, ticket_code: str) -> str:
    """The URL in a ticket's QR code. Capital letters make the code smaller."""
    scheme, _, rest = base_url.partition("://")
    host, slash, path = rest.partition("/")
    return f"{scheme}://{host}".upper() + f"{slash}{path}/T/{short_event(event)}/{ticket_code}"


def _encode_holder_versions(holders: tuple[int, int]) -> bytes:
    return b"".join(version.to_bytes(4, "big") for version in holders)


def _unsubscribe_scope(organizer: str, category: str) -> bytes:
    return f"{organizer}\0{category}".encode()


def _encode(raw: bytes) -> str:
    """Encode as Base32 (RFC 4648) without padding."""
    return base64.b32encode(raw).decode().rstrip("=")


def _decode(text: str, prefix: str, size: int) -> bytes | None:
    """Decode a token into `size` bytes; None unless it is spelled as `_encode` would, in either case."""
    head, body = text[: len(prefix)], text[len(prefix) :]
    if len(body) != (size * 8 + 4) // 5 or head.lower() != prefix.lower():
        return None
    try:
        number = int(body.encode().translate(_DECODE_TABLE), 32)
    except ValueError:
        return None
    padding_bits = -size * 8 % 5  # unused bits of the last letter
    return None if number & ((1 << padding_bits) - 1) else (number >> padding_bits).to_bytes(size, "big")
