"""Builds links that add a ticket to Google Wallet.

Normally the link's signed token (JWT, RFC 7519) contains the whole ticket, so the server sends nothing to
Google. If wallet passes are to be updated later, the ticket is stored at Google first and the token only has
its id.
"""

from __future__ import annotations

import hashlib
import re
from typing import Any, Final

import msgspec
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa
from joserfc import jwt
from joserfc.jwk import RSAKey

from veltrix.domain import limits
from veltrix.formats.wallets.pass_content import InvalidWalletCredentials, WalletPassContent

GOOGLE_TOKEN_MAX_CHARS: Final = 1_800  # longer ones may not fit the address bar

SAVE_URL: Final = "https://pay.google.com/gp/v/save/"
_TRUNCATION_LENGTHS: Final = (80, 40, 20)
_ISSUER: Final = re.compile(r"\d{1,30}", re.ASCII)


class _ServiceAccount(msgspec.Struct):
    client_email: str
    private_key: str


class GooglePasses:
    """Signs links with the operator's service account."""

    def __init__(self, issuer: str, account: bytes) -> None:
        """Load the service account's JSON key file. Raises `InvalidWalletCredentials`."""
        if not _ISSUER.fullmatch(issuer):
            raise InvalidWalletCredentials("the issuer id is no number")
        try:
            service_account = msgspec.json.decode(account, type=_ServiceAccount)
            key = serialization.load_pem_private_key(service_account.private_key.encode(), None)
        except (msgspec.DecodeError, ValueError, TypeError):
            raise InvalidWalletCredentials(
                "the account file is no key of a service account in JSON format"
            ) from None
        if not isinstance(key, rsa.RSAPrivateKey):
            raise InvalidWalletCredentials("the account file has no RSA key")
        self._issuer = issuer
        self._account = service_account.client_email
        self._key = RSAKey.import_key(key)

    def link(self, content: WalletPassContent, now_s: int) -> str:
        """A URL that contains the whole ticket. If the token is too long, venue and colour are dropped, then
        the other texts are truncated."""
        token = self._sign_token(self._payload(content), now_s)
        content = content._replace(venue="", colour="")
        for max_chars in (limits.TEXT_MAX_CHARS, *_TRUNCATION_LENGTHS):
            if len(token) <= GOOGLE_TOKEN_MAX_CHARS:
                break
            token = self._sign_token(self._payload(_truncate_texts(content, max_chars)), now_s)
        return SAVE_URL + token

    def short_link(self, content: WalletPassContent, now_s: int) -> str:
        """A URL for a ticket that is already stored at Google."""
        ticket = self.objects(content)["eventTicketObject"]
        reference = {"id": ticket["id"], "classId": ticket["classId"]}
        return SAVE_URL + self._sign_token({"eventTicketObjects": [reference]}, now_s)

    def objects(self, content: WalletPassContent) -> dict[str, dict[str, Any]]:
        """Return Google's ticket class (the event) and ticket object, with ids that stay the same when the
        content changes.

        For a multi-day event, the end time is the end of the current or next day; later updates move it
        forward.
        """
        # Google takes a ticket's time from its class, so each schedule has a class of its own.
        schedule = content.schedule and f"-{hashlib.sha256(content.schedule.encode()).hexdigest()[:16]}"
        ticket_class = self._ticket_class(
            content._replace(ends_at=content.day_ends_at or content.ends_at)
        ) | {"id": f"{self._issuer}.{content.event}{schedule}-{content.language}"}
        if content.change:
            ticket_class["messages"] = [{"id": "change", "header": content.title, "body": content.change}]
            ticket_class["notifyPreference"] = "notifyOnUpdate"
        ticket = self._ticket_object(content) | {
            "id": f"{self._issuer}.{content.serial}-{content.language}",
            "classId": ticket_class["id"],
        }
        return {"eventTicketClass": ticket_class, "eventTicketObject": ticket}

    def _sign_token(self, payload: dict[str, Any], now_s: int) -> str:
        claims = {
            "iss": self._account,
            "aud": "google",
            "typ": "savetowallet",
            "iat": now_s,
            "payload": payload,
        }
        return jwt.encode({"alg": "RS256"}, claims, self._key)

    def _payload(self, content: WalletPassContent) -> dict[str, Any]:
        ticket_class = self._ticket_class(content)
        # Google keeps the first content saved under an id, including its language. The id therefore contains
        # a hash of the content: a changed event is a new class, and holders can add their ticket again.
        content_hash = hashlib.sha256(msgspec.json.encode(ticket_class)).hexdigest()[:8]
        class_id = ticket_class["id"] = f"{self._issuer}.{content.event}-{content_hash}"
        ticket = self._ticket_object(content) | {
            "id": f"{self._issuer}.{content.serial}-{content_hash}",
            "classId": class_id,
        }
        return {"eventTicketClasses": [ticket_class], "eventTicketObjects": [ticket]}

    def _ticket_class(self, content: WalletPassContent) -> dict[str, Any]:
        """The fields that all tickets with the same schedule share."""
        ticket_class: dict[str, Any] = {
            "issuerName": content.organizer,
            "reviewStatus": "UNDER_REVIEW",
            "eventName": _localized(content, content.title),
        }
        if content.starts_at:
            ticket_class["dateTime"] = {"start": content.starts_at, "end": content.ends_at}
        if content.venue:
            venue = _localized(content, content.venue)
            ticket_class["venue"] = {"name": venue, "address": venue}
        if content.colour:
            ticket_class["hexBackgroundColor"] = content.colour
        return ticket_class

    def _ticket_object(self, content: WalletPassContent) -> dict[str, Any]:
        ticket: dict[str, Any] = {
            "state": "ACTIVE" if content.qr_url else "INACTIVE",
            "ticketHolderName": content.name,
            "ticketType": _localized(content, content.ticket_type),
        }
        if content.qr_url:
            ticket["barcode"] = {
                "type": "QR_CODE",
                "value": content.qr_url,
                "alternateText": content.ticket_code,
            }
        return ticket


def _localized(content: WalletPassContent, value: str) -> dict[str, Any]:
    return {"defaultValue": {"language": content.language, "value": value}}


def _truncate_texts(content: WalletPassContent, max_chars: int) -> WalletPassContent:
    fields = ("title", "organizer", "name", "ticket_type")
    too_long = {
        field: getattr(content, field) for field in fields if len(getattr(content, field)) > max_chars
    }
    return content._replace(**{field: text[: max_chars - 1] + "…" for field, text in too_long.items()})
