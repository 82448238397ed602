"""Links that add a ticket to Google Wallet.

A signed token (JWT, RFC 7519) has the whole ticket, so the server sends nothing to Google. Where passes
change later, Google has the ticket before, and the token only names it.
"""

from __future__ import annotations

import base64
import hashlib
import re
from typing import Any, Final

import msgspec
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import padding, rsa

from veltrix.domain import limits
from veltrix.wallets.pass_content import PassContent, Unusable

SAVE_URL: Final = "https://pay.google.com/gp/v/save/"
_SHORTER: Final = (80, 40, 20)
_HEADER: Final = {"alg": "RS256", "typ": "JWT"}
_ISSUER: Final = re.compile(r"\d{1,30}", re.ASCII)


class _Account(msgspec.Struct):
    client_email: str
    private_key: str


class GooglePasses:
    """Makes links with an operator's service account."""

    def __init__(self, issuer: str, account: bytes) -> None:
        """`account`: the service account's key file (JSON). Raises `Unusable`."""
        if not _ISSUER.fullmatch(issuer):
            raise Unusable("the issuer id is no number")
        try:
            found = msgspec.json.decode(account, type=_Account)
            key = serialization.load_pem_private_key(found.private_key.encode(), None)
        except (msgspec.DecodeError, ValueError, TypeError):
            raise Unusable("the account file is no key of a service account in JSON format") from None
        if not isinstance(key, rsa.RSAPrivateKey):
            raise Unusable("the account file has no RSA key")
        self._issuer, self._account, self._key = issuer, found.client_email, key

    def link(self, content: PassContent, now_s: int) -> str:
        """The address that adds a ticket to the wallet of whoever opens it. If it were too long, place and
        colour are left out, then the ends of the other texts."""
        token = self._token(self._payload(content), now_s)
        content = content._replace(venue="", colour="")
        for most in (limits.TEXT_MAX_CHARS, *_SHORTER):
            if len(token) <= limits.GOOGLE_TOKEN_MAX_CHARS:
                break
            token = self._token(self._payload(_shortened(content, most)), now_s)
        return SAVE_URL + token

    def short_link(self, content: PassContent, now_s: int) -> str:
        """The address for a ticket that Google has already."""
        ticket = self.objects(content)["eventTicketObject"]
        named = {"id": ticket["id"], "classId": ticket["classId"]}
        return SAVE_URL + self._token({"eventTicketObjects": [named]}, now_s)

    def objects(self, content: PassContent) -> dict[str, dict[str, Any]]:
        """The event and the ticket. Their ids stay when they change."""
        kind = self._kind(content) | {"id": f"{self._issuer}.{content.event}-{content.language}"}
        ticket = self._ticket(content) | {
            "id": f"{self._issuer}.{content.serial}-{content.language}",
            "classId": kind["id"],
        }
        return {"eventTicketClass": kind, "eventTicketObject": ticket}

    def _token(self, payload: dict[str, Any], now_s: int) -> str:
        claims = {
            "iss": self._account,
            "aud": "google",
            "typ": "savetowallet",
            "iat": now_s,
            "payload": payload,
        }
        signed = b".".join(_encoded(msgspec.json.encode(each)) for each in (_HEADER, claims))
        signature = self._key.sign(signed, padding.PKCS1v15(), hashes.SHA256())
        return b".".join((signed, _encoded(signature))).decode()

    def _payload(self, content: PassContent) -> dict[str, Any]:
        kind = self._kind(content)
        # Google keeps what it has under an id, also in the language of whoever saved it first. So an event
        # that has changed is another one there, and people can add their ticket again.
        edition = hashlib.sha256(msgspec.json.encode(kind)).hexdigest()[:8]
        event = kind["id"] = f"{self._issuer}.{content.event}-{edition}"
        ticket = self._ticket(content) | {
            "id": f"{self._issuer}.{content.serial}-{edition}",
            "classId": event,
        }
        return {"eventTicketClasses": [kind], "eventTicketObjects": [ticket]}

    def _kind(self, content: PassContent) -> dict[str, Any]:
        """What all tickets of the event show."""
        kind: dict[str, Any] = {
            "issuerName": content.organizer,
            "reviewStatus": "UNDER_REVIEW",
            "eventName": _text(content, content.title),
            "dateTime": {"start": content.starts_at, "end": content.ends_at},
        }
        if content.venue:
            place = _text(content, content.venue)
            kind["venue"] = {"name": place, "address": place}
        if content.colour:
            kind["hexBackgroundColor"] = content.colour
        return kind

    def _ticket(self, content: PassContent) -> dict[str, Any]:
        ticket: dict[str, Any] = {
            "state": "ACTIVE" if content.code else "INACTIVE",
            "ticketHolderName": content.name,
            "ticketType": _text(content, content.category),
        }
        if content.code:
            ticket["barcode"] = {
                "type": "QR_CODE",
                "value": content.code,
                "alternateText": content.ticket,
            }
        return ticket


def _text(content: PassContent, value: str) -> dict[str, Any]:
    return {"defaultValue": {"language": content.language, "value": value}}


def _shortened(content: PassContent, most: int) -> PassContent:
    """The same with texts of so many characters at most."""
    names = ("title", "organizer", "name", "category")
    long = {each: getattr(content, each) for each in names if len(getattr(content, each)) > most}
    return content._replace(**{each: text[: most - 1] + "…" for each, text in long.items()})


def _encoded(content: bytes) -> bytes:
    return base64.urlsafe_b64encode(content).rstrip(b"=")
