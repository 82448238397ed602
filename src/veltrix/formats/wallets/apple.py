"""Builds wallet passes for Apple Wallet.

A .pkpass file is a ZIP archive with the ticket as JSON, icons, a manifest of their hashes, and a PKCS #7
signature of the manifest.
"""

from __future__ import annotations

import hashlib
import io
import zipfile
from collections.abc import Mapping
from functools import cache
from typing import Any, Final

import msgspec
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.hazmat.primitives.serialization import pkcs7
from cryptography.x509.oid import NameOID
from PIL import Image, ImageDraw

from veltrix.formats.formatting.formats import postponed_text
from veltrix.formats.texts import texts
from veltrix.formats.wallets.pass_content import (
    InvalidWalletCredentials,
    WalletPassContent,
    WalletUpdateService,
)

_DEFAULT_COLOUR: Final = "#3b3fb6"
_ICON_POINTS: Final = 29  # points; phones use two or three pixels for each


class ApplePasses:
    """Signs wallet passes with the operator's certificate, which contains the pass type id and the team
    id."""

    def __init__(self, certificates: bytes, key: bytes) -> None:
        """Load the PEM `certificates` (the pass certificate, then Apple's intermediate) and the key.

        Raises `InvalidWalletCredentials`.
        """
        try:
            certificate, *intermediates = x509.load_pem_x509_certificates(certificates)
        except ValueError:
            raise InvalidWalletCredentials("the certificate file has no certificates in PEM format") from None
        try:
            private_key = serialization.load_pem_private_key(key, None)
        except (ValueError, TypeError):
            raise InvalidWalletCredentials(
                "the key file has no private key in PEM format without a password"
            ) from None
        if (
            not isinstance(private_key, rsa.RSAPrivateKey)
            or private_key.public_key() != certificate.public_key()
        ):
            raise InvalidWalletCredentials("the private key does not belong to the first certificate")
        if not intermediates:
            raise InvalidWalletCredentials(
                "the certificate file lacks Apple's intermediate certificate (WWDR); add it at the end"
            )
        self._certificate, self._intermediates, self._key = certificate, intermediates, private_key
        self.type = _subject_attribute(certificate, NameOID.USER_ID)
        self._team = _subject_attribute(certificate, NameOID.ORGANIZATIONAL_UNIT_NAME)

    def write(self, content: WalletPassContent, service: WalletUpdateService | None = None) -> bytes:
        """The signed .pkpass file. Without a ticket code, the wallet pass is marked as void."""
        pass_json = self._pass_json(content)
        if service is not None:
            pass_json |= {"webServiceURL": service.url, "authenticationToken": service.token}
        if not content.qr_url:
            pass_json["voided"] = True
            del pass_json["barcodes"]
        files = {"pass.json": msgspec.json.encode(pass_json), **_icons()}
        manifest = msgspec.json.encode({name: _sha1(data) for name, data in files.items()})
        builder = (
            pkcs7.PKCS7SignatureBuilder()
            .set_data(manifest)
            .add_signer(self._certificate, self._key, hashes.SHA256())
        )
        for intermediate in self._intermediates:
            builder = builder.add_certificate(intermediate)
        options = [pkcs7.PKCS7Options.DetachedSignature, pkcs7.PKCS7Options.Binary]
        signature = builder.sign(serialization.Encoding.DER, options)
        buffer = io.BytesIO()
        with zipfile.ZipFile(buffer, "w", zipfile.ZIP_DEFLATED) as archive:
            for name, data in (files | {"manifest.json": manifest, "signature": signature}).items():
                archive.writestr(zipfile.ZipInfo(name), data)
        return buffer.getvalue()

    def _pass_json(self, content: WalletPassContent) -> dict[str, Any]:
        labels = texts(content.language, "documents")["pass"]
        starts, where, name, ticket = (labels[key] for key in ("starts", "where", "name", "ticket"))
        venue_fields = [{"key": "venue", "label": where, "value": content.venue}] if content.venue else []
        validity = {"relevantDate": content.starts_at, "expirationDate": content.ends_at}
        start: dict[str, object] = {"value": content.starts_at or postponed_text(content.language)}
        if content.starts_at:
            start |= {
                "dateStyle": "PKDateStyleMedium",
                "timeStyle": "PKDateStyleShort",
                "ignoresTimeZone": True,
            }
        return {
            "formatVersion": 1,
            "passTypeIdentifier": self.type,
            "teamIdentifier": self._team,
            "serialNumber": content.serial,
            "organizationName": content.organizer,
            "description": content.title,
            "logoText": content.organizer,
            **(validity if content.starts_at else {}),
            "backgroundColor": _rgb(content.colour or _DEFAULT_COLOUR),
            "foregroundColor": "rgb(255, 255, 255)",
            "labelColor": "rgb(255, 255, 255)",
            "barcodes": [
                {
                    "format": "PKBarcodeFormatQR",
                    "message": content.qr_url,
                    "messageEncoding": "iso-8859-1",
                    "altText": content.ticket_code,
                }
            ],
            "eventTicket": {
                "primaryFields": [{"key": "event", "label": "", "value": content.title}],
                "secondaryFields": [{"key": "starts", "label": starts, **start}, *venue_fields],
                "auxiliaryFields": [
                    {"key": "name", "label": name, "value": content.name},
                    {"key": "ticket", "label": ticket, "value": content.ticket_type},
                ],
                # Present from the start, because phones announce a field whose value changes.
                "backFields": [{"key": "change", "value": content.change, "changeMessage": "%@"}],
            },
        }


def _subject_attribute(certificate: x509.Certificate, oid: x509.ObjectIdentifier) -> str:
    attributes = certificate.subject.get_attributes_for_oid(oid)
    if not attributes:
        raise InvalidWalletCredentials(
            "the first certificate is no pass certificate: it names no pass type or team"
        )
    return str(attributes[0].value)


def _sha1(content: bytes) -> str:
    return hashlib.sha1(content, usedforsecurity=False).hexdigest()  # required by the format


def _rgb(colour: str) -> str:
    return f"rgb({', '.join(str(int(colour[start : start + 2], 16)) for start in (1, 3, 5))})"


@cache
def _icons() -> Mapping[str, bytes]:
    """The icon that phones show in notifications about the wallet pass, in three sizes."""
    icons = {}
    for scale in (1, 2, 3):
        side = _ICON_POINTS * scale
        # Draw the letter V, given on a 24-unit grid, at four times the size for anti-aliasing.
        large = Image.new("RGB", (side * 4, side * 4), _DEFAULT_COLOUR)
        shape = [(4.5, 6.5), (12, 19), (19.5, 6.5), (15.3, 6.5), (12, 12.3), (8.7, 6.5)]
        ImageDraw.Draw(large).polygon([(x * side / 6, y * side / 6) for x, y in shape], fill="white")
        buffer = io.BytesIO()
        large.resize((side, side), Image.Resampling.LANCZOS).save(buffer, "PNG")
        icons["icon.png" if scale == 1 else f"icon@{scale}x.png"] = buffer.getvalue()
    return icons
