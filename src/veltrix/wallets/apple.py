"""Passes for Apple Wallet: a signed archive (.pkpass) with the ticket as JSON."""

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

from veltrix.texts import texts
from veltrix.wallets.pass_content import PassContent, PassService, Unusable

_COLOUR: Final = "#3b3fb6"
_ICON: Final = 29  # points; phones use two or three pixels for each


class ApplePasses:
    """Makes passes with an operator's certificate, which names the type of pass and the team."""

    def __init__(self, certificates: bytes, key: bytes) -> None:
        """`certificates`: the pass certificate, then Apple's intermediate one (PEM). Raises `Unusable`."""
        try:
            own, *others = x509.load_pem_x509_certificates(certificates)
        except ValueError:
            raise Unusable("the certificate file has no certificates in PEM format") from None
        try:
            private = serialization.load_pem_private_key(key, None)
        except (ValueError, TypeError):
            raise Unusable("the key file has no private key in PEM format without a password") from None
        if not isinstance(private, rsa.RSAPrivateKey) or private.public_key() != own.public_key():
            raise Unusable("the private key does not belong to the first certificate")
        if not others:
            raise Unusable(
                "the certificate file lacks Apple's intermediate certificate (WWDR); add it at the end"
            )
        self._own, self._others, self._key = own, others, private
        self.type, self._team = _named(own, NameOID.USER_ID), _named(own, NameOID.ORGANIZATIONAL_UNIT_NAME)

    def write(self, content: PassContent, service: PassService | None = None) -> bytes:
        """The file of a pass."""
        shown = self._json(content)
        if service is not None:
            shown |= {"webServiceURL": service.url, "authenticationToken": service.token}
        if not content.code:
            shown["voided"] = True
            del shown["barcodes"]
        files = {"pass.json": msgspec.json.encode(shown), **_icons()}
        manifest = msgspec.json.encode({name: _sha1(each) for name, each in files.items()})
        signing = (
            pkcs7.PKCS7SignatureBuilder().set_data(manifest).add_signer(self._own, self._key, hashes.SHA256())
        )
        for other in self._others:
            signing = signing.add_certificate(other)
        options = [pkcs7.PKCS7Options.DetachedSignature, pkcs7.PKCS7Options.Binary]
        signature = signing.sign(serialization.Encoding.DER, options)
        made = io.BytesIO()
        with zipfile.ZipFile(made, "w", zipfile.ZIP_DEFLATED) as archive:
            for name, each in (files | {"manifest.json": manifest, "signature": signature}).items():
                archive.writestr(zipfile.ZipInfo(name), each)
        return made.getvalue()

    def _json(self, content: PassContent) -> dict[str, Any]:
        labels = texts(content.language, "documents")["pass"]
        starts, where, name, ticket = (labels[each] for each in ("starts", "where", "name", "ticket"))
        about = [{"key": "venue", "label": where, "value": content.venue}] if content.venue else []
        return {
            "formatVersion": 1,
            "passTypeIdentifier": self.type,
            "teamIdentifier": self._team,
            "serialNumber": content.serial,
            "organizationName": content.organizer,
            "description": content.title,
            "logoText": content.organizer,
            "relevantDate": content.starts_at,
            "expirationDate": content.ends_at,
            "backgroundColor": _rgb(content.colour or _COLOUR),
            "foregroundColor": "rgb(255, 255, 255)",
            "labelColor": "rgb(255, 255, 255)",
            "barcodes": [
                {
                    "format": "PKBarcodeFormatQR",
                    "message": content.code,
                    "messageEncoding": "iso-8859-1",
                    "altText": content.ticket,
                }
            ],
            "eventTicket": {
                "primaryFields": [{"key": "event", "label": "", "value": content.title}],
                "secondaryFields": [
                    {
                        "key": "starts",
                        "label": starts,
                        "value": content.starts_at,
                        "dateStyle": "PKDateStyleMedium",
                        "timeStyle": "PKDateStyleShort",
                        "ignoresTimeZone": True,
                    },
                    *about,
                ],
                "auxiliaryFields": [
                    {"key": "name", "label": name, "value": content.name},
                    {"key": "ticket", "label": ticket, "value": content.category},
                ],
            },
        }


def _named(certificate: x509.Certificate, name: x509.ObjectIdentifier) -> str:
    found = certificate.subject.get_attributes_for_oid(name)
    if not found:
        raise Unusable("the first certificate is no pass certificate: it names no pass type or team")
    return str(found[0].value)


def _sha1(content: bytes) -> str:
    return hashlib.sha1(
        content, usedforsecurity=False
    ).hexdigest()  # the format wants it; the signature protects


def _rgb(colour: str) -> str:
    return f"rgb({', '.join(str(int(colour[at : at + 2], 16)) for at in (1, 3, 5))})"


@cache
def _icons() -> Mapping[str, bytes]:
    """The icon that phones show beside messages about the pass, in three sizes."""
    icons = {}
    for scale in (1, 2, 3):
        side = _ICON * scale
        large = Image.new("RGB", (side * 4, side * 4), _COLOUR)
        shape = [(4.5, 6.5), (12, 19), (19.5, 6.5), (15.3, 6.5), (12, 12.3), (8.7, 6.5)]
        ImageDraw.Draw(large).polygon([(x * side / 6, y * side / 6) for x, y in shape], fill="white")
        made = io.BytesIO()
        large.resize((side, side), Image.Resampling.LANCZOS).save(made, "PNG")
        icons["icon.png" if scale == 1 else f"icon@{scale}x.png"] = made.getvalue()
    return icons
