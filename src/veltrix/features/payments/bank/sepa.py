"""Writes SEPA credit transfer files (ISO 20022 pain.001.001.09).

Banks reject a whole file for one unsupported character, so texts are transliterated to the characters that
all banks accept. Banks also compare each name with the account holder's (verification of payee), so no letter
is dropped, and accents are removed as the EPC recommends.

If either bank is outside the EEA, the EPC's rulebook demands the debtor's address; the creditor's is
optional. Since November 2026 town and country must have elements of their own.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Sequence
from datetime import datetime
from typing import Final, NamedTuple
from xml.etree import ElementTree

from veltrix.formats.formatting.postal_addresses import PostalAddress
from veltrix.formats.formatting.transliteration import transliterate

_NAMESPACE: Final = "urn:iso:std:iso:20022:tech:xsd:pain.001.001.09"
_NAME_MAX_CHARS: Final = 70
_TEXT_MAX_CHARS: Final = 140
_UNKNOWN: Final = "NOTPROVIDED"
_REPLACEMENTS: Final = str.maketrans({"&": "+", "_": "-", "@": "(at)"})
_OUTSIDE_EEA: Final = frozenset({"AD", "AL", "CH", "GB", "GI", "MC", "MD", "ME", "MK", "RS", "SM", "VA"})
"""The SEPA countries outside the EEA, by IBAN prefix. The IBANs of the Crown Dependencies begin with GB."""
_NUMBER_LAST: Final = re.compile(r"(?P<street>\D+?),? (?P<number>\d[\d/-]{0,9} ?[A-Za-z]?)")
_NUMBER_FIRST: Final = re.compile(r"(?P<number>\d[\d/-]{0,9}[A-Za-z]?),? (?P<street>\D+)")
_UNSUPPORTED: Final = re.compile(r"[^A-Za-z0-9/?:().,'+ -]+")
_REPEATED_SEPARATOR: Final = re.compile(r"([ /])\1+")


class SepaCreditTransfer(NamedTuple):
    """A bank transfer, in cents. `reference` is unique in the file."""

    name: str
    iban: str
    cents: int
    reference: str
    text: str


class SepaDebtorAccount(NamedTuple):
    """The account that the money comes from."""

    name: str
    iban: str
    bic: str = ""
    address: PostalAddress | None = None


def needs_address(debtor_iban: str, creditor_iban: str) -> bool:
    return not _OUTSIDE_EEA.isdisjoint((debtor_iban[:2], creditor_iban[:2]))


def is_sepa_name(name: str) -> bool:
    """Whether a name is still usable after conversion to the SEPA character set."""
    transliterated = sepa_text(name, _NAME_MAX_CHARS)
    return any(map(str.isalnum, transliterated)) and transliterated != _UNKNOWN


def credit_transfers(
    message_id: str, sender: SepaDebtorAccount, transfers: Sequence[SepaCreditTransfer], created: datetime
) -> bytes:
    """Return the XML file. Banks execute it on the day `created`, and reject a repeated `message_id`."""
    root = ElementTree.Element("Document", xmlns=_NAMESPACE)
    initiation = ElementTree.SubElement(root, "CstmrCdtTrfInitn")
    totals = {
        "NbOfTxs": str(len(transfers)),
        "CtrlSum": _euros(sum(transfer.cents for transfer in transfers)),
    }
    name = {"Nm": sepa_text(sender.name, _NAME_MAX_CHARS) or _UNKNOWN}
    header = {"MsgId": message_id, "CreDtTm": created.replace(tzinfo=None).isoformat(timespec="seconds")}
    _add_element(initiation, "GrpHdr", header | totals | {"InitgPty": name})
    agent = {"BICFI": sender.bic} if sender.bic else {"Othr": {"Id": _UNKNOWN}}
    debtor: dict[str, object] = dict(name)
    if sender.address and any(needs_address(sender.iban, transfer.iban) for transfer in transfers):
        debtor["PstlAdr"] = _address_elements(sender.address)
    payment_info = _add_element(
        initiation,
        "PmtInf",
        {"PmtInfId": message_id, "PmtMtd": "TRF"}
        | totals
        | {
            "PmtTpInf": {"SvcLvl": {"Cd": "SEPA"}},
            "ReqdExctnDt": {"Dt": created.date().isoformat()},
            "Dbtr": debtor,
            "DbtrAcct": {"Id": {"IBAN": sender.iban}},
            "DbtrAgt": {"FinInstnId": agent},
            "ChrgBr": "SLEV",
        },
    )
    for transfer in transfers:
        element = _add_element(payment_info, "CdtTrfTxInf", {"PmtId": {"EndToEndId": transfer.reference}})
        amount = ElementTree.SubElement(ElementTree.SubElement(element, "Amt"), "InstdAmt", Ccy="EUR")
        amount.text = _euros(transfer.cents)
        _add_element(element, "Cdtr", {"Nm": sepa_text(transfer.name, _NAME_MAX_CHARS) or _UNKNOWN})
        _add_element(element, "CdtrAcct", {"Id": {"IBAN": transfer.iban}})
        _add_element(
            element, "RmtInf", {"Ustrd": sepa_text(transfer.text, _TEXT_MAX_CHARS) or transfer.reference}
        )
    xml: bytes = ElementTree.tostring(root, "utf-8", xml_declaration=True)
    return xml


def sepa_text(text: str, max_chars: int) -> str:
    """Convert a text to the SEPA character set, and truncate it."""
    without_emoji = "".join(" " if unicodedata.category(char) in ("So", "Sk") else char for char in text)
    plain = transliterate(without_emoji).translate(_REPLACEMENTS)
    return _REPEATED_SEPARATOR.sub(r"\1", _UNSUPPORTED.sub(" ", plain)).strip(" /")[:max_chars].strip(" /")


def _address_elements(address: PostalAddress) -> dict[str, str]:
    """Return an address's XML elements. An unrecognized building number stays in the street name."""
    street = sepa_text(address.street, _NAME_MAX_CHARS)
    parts = _NUMBER_LAST.fullmatch(street) or _NUMBER_FIRST.fullmatch(street)
    elements = {
        "StrtNm": parts["street"] if parts else street,
        "BldgNb": parts["number"] if parts else "",
        "PstCd": sepa_text(address.postal_code, 16),
        "TwnNm": sepa_text(address.city, 35),
        "CtrySubDvsn": sepa_text(address.region, 35),
        "Ctry": address.country,
    }
    return {name: text for name, text in elements.items() if text}


def _add_element(parent: ElementTree.Element, name: str, content: dict[str, object]) -> ElementTree.Element:
    """Append an element whose children are built from a nested dict."""
    element = ElementTree.SubElement(parent, name)
    for key, value in content.items():
        if isinstance(value, dict):
            _add_element(element, key, value)
        else:
            ElementTree.SubElement(element, key).text = str(value)
    return element


def _euros(cents: int) -> str:
    return f"{cents // 100}.{cents % 100:02d}"
