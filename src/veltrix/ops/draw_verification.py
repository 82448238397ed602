"""Repeats a draw from its published proof and list, offline (`docs/api/draw-protocol.md`, "Verifying")."""

from __future__ import annotations

import codecs
import gzip
import io
import re
import zlib
from dataclasses import dataclass, field
from enum import StrEnum
from itertools import pairwise
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from veltrix.adapters.drand.signatures import is_valid_signature
from veltrix.domain import draw_protocol as protocol
from veltrix.domain import limits
from veltrix.domain.identifiers import REGISTRATION, is_id
from veltrix.schemas.draw_proof import DrawProof
from veltrix.schemas.registration_requests import parse_instant

_ENTRY: Final = re.compile(r"[0-9a-f]{64}")
_SHORT_ENTRY: Final = re.compile(r"([0-9A-HJKMNP-TV-Z]{4})[- ]?([0-9A-HJKMNP-TV-Z]{4})")
_LOOKALIKES: Final = str.maketrans("OIL", "011")
_GZIP: Final = b"\x1f\x8b"


class UnusableInput(Exception):
    """A file or an entry is not what it should be, so nothing can be said about the draw."""


class Check(StrEnum):
    COMMITMENT = "commitment"
    LIST = "list"
    ROUND = "round"
    SIGNATURE = "signature"


class Weakness(StrEnum):
    NO_BEACON = "no_beacon"
    GIVEN_UP = "given_up"
    TEST_BEACON = "test_beacon"
    LATE = "late"


@dataclass(slots=True)
class Verification:
    """`failures` says why each check failed. `seed` and `order` need a finished proof without failures."""

    passed: list[Check] = field(default_factory=list)
    failures: dict[Check, str] = field(default_factory=dict)
    weaknesses: list[Weakness] = field(default_factory=list)
    late_ms: int = 0
    seed: str | None = None
    order: list[str] = field(default_factory=list)


class SavedList(NamedTuple):
    """The entries in the order of the file. `file_hash` is not the list's if saving has changed the bytes."""

    entries: list[str]
    file_hash: str


def read_proof(path: Path) -> DrawProof:
    """Raises `UnusableInput`."""
    _, text = _read(path, limits.DRAW_PROOF_MAX_BYTES)
    try:
        document = msgspec.json.decode(text)
    except (msgspec.DecodeError, RecursionError):
        raise UnusableInput(f"{path} is not the proof of a draw: it is not JSON") from None
    if not isinstance(document, dict) or "protocol" not in document:
        raise UnusableInput(f"{path} is not the proof of a draw: it names no protocol")
    if document["protocol"] != protocol.PROTOCOL:
        raise UnusableInput(f"{path} has another protocol than {protocol.PROTOCOL}, which this version knows")
    try:
        proof = msgspec.convert(document, DrawProof)
    except msgspec.ValidationError as error:
        raise UnusableInput(f"{path} is damaged: {error}") from None
    for name in ("closes_at", "closed_at", "given_up_at"):
        if (time := getattr(proof, name)) is not None and parse_instant(time) is None:
            raise UnusableInput(f"{path} is damaged: {name} is not a time")
    if None in (proof.closed_at, proof.entries, proof.list_hash):
        raise UnusableInput(f"{path} was saved before the list was fixed, so there is nothing to check yet")
    return proof


def read_list(path: Path) -> SavedList:
    """Raises `UnusableInput`."""
    saved, text = _read(path, limits.DRAW_LIST_MAX_BYTES)
    entries = []
    for number, line in enumerate(io.StringIO(text, None), 1):
        if _ENTRY.fullmatch(entry := line.strip()):
            entries.append(entry)
        elif entry:
            raise UnusableInput(f"{path} is not a list of entries: line {number:,} is not 64 hex digits")
    return SavedList(entries, protocol.list_hash(saved))


def _read(path: Path, max_bytes: int) -> tuple[bytes, str]:
    """The file's bytes, and its text without what saving does to a download: compression, a byte order mark,
    PowerShell's UTF-16."""
    try:
        with path.open("rb") as file:
            saved = content = file.read(max_bytes + 1)
        if content.startswith(_GZIP) and len(content) <= max_bytes:
            content = gzip.GzipFile(fileobj=io.BytesIO(content)).read(max_bytes + 1)
        if len(content) > max_bytes:
            raise UnusableInput(f"{path} has more than {max_bytes:,} bytes, which is too much for this file")
        is_utf16 = content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
        return saved, content.decode("utf-16" if is_utf16 else "utf-8-sig")
    except (gzip.BadGzipFile, EOFError, zlib.error, UnicodeDecodeError):
        raise UnusableInput(f"{path} is damaged, or not a text file") from None
    except OSError as error:
        raise UnusableInput(f"{path} cannot be read: {error.strerror}") from None


def find_entries(name: str, entries: list[str]) -> list[str]:
    """Those that an entry id, its short form or a registration's id stands for. Raises `UnusableInput`."""
    name = name.strip()
    if short := _SHORT_ENTRY.fullmatch(name.upper().translate(_LOOKALIKES)):
        short_form = "-".join(short.groups())
        return [entry for entry in entries if protocol.short_entry(entry) == short_form]
    entry_id = protocol.entry_id(name) if is_id(REGISTRATION, name) else name.lower()
    if not _ENTRY.fullmatch(entry_id):
        raise UnusableInput(f"{name[:80]!r} is not an entry, such as 7KQ4-9XWD or its 64 hex digits")
    return [entry_id] if entry_id in entries else []


def verify(
    proof: DrawProof, entries: list[str], public_key: str = protocol.QUICKNET.public_key
) -> Verification:
    """Check as much as a proof from `read_proof` has. Only `public_key` is trusted, never the proof's."""
    assert proof.list_hash is not None
    closed_ms, closes_ms = parse_instant(proof.closed_at or ""), parse_instant(proof.closes_at)
    assert closed_ms is not None
    assert closes_ms is not None
    faults = {Check.LIST: _list_fault(proof, entries), Check.ROUND: _round_fault(proof, closes_ms, closed_ms)}
    if proof.secret is not None:
        is_committed = protocol.commitment(proof.secret, proof.chain_hash) == proof.commitment
        faults[Check.COMMITMENT] = "" if is_committed else "the secret does not match the commitment"
        if proof.signature is not None or (proof.chain_hash is not None and proof.given_up_at is None):
            faults[Check.SIGNATURE] = _signature_fault(proof, public_key)
    applies = {
        Weakness.NO_BEACON: proof.chain_hash is None,
        Weakness.GIVEN_UP: proof.given_up_at is not None,
        Weakness.TEST_BEACON: proof.signature is not None and public_key != protocol.QUICKNET.public_key,
        Weakness.LATE: closed_ms - closes_ms >= protocol.ROUND_DELAY_MS,
    }
    result = Verification(
        passed=[check for check in Check if faults.get(check) == ""],
        failures={check: faults[check] for check in Check if faults.get(check)},
        weaknesses=[weakness for weakness in Weakness if applies[weakness]],
        late_ms=closed_ms - closes_ms,
    )
    if proof.secret is not None and not result.failures:
        result.seed = protocol.seed(proof.secret, proof.list_hash, proof.signature)
        result.order = protocol.drawn_order(result.seed, entries)
    return result


def _list_fault(proof: DrawProof, entries: list[str]) -> str:
    for number, (previous, entry) in enumerate(pairwise(entries), 2):
        if entry <= previous:
            return f"entry {number:,} " + ("is there twice" if entry == previous else "is out of order")
    if len(entries) != proof.entries:
        return f"the file has {len(entries):,} entries, but the proof says {proof.entries:,}"
    if protocol.list_hash(protocol.list_file(entries)) != proof.list_hash:
        return "the file is not the list that the proof names"
    return ""


def _round_fault(proof: DrawProof, closes_ms: int, closed_ms: int) -> str:
    if closed_ms < closes_ms:
        return "the list was fixed before the announced time"
    if proof.chain_hash is None:
        has_beacon_fields = (proof.round, proof.given_up_at) != (None, None)
        return "the proof names a round, but the draw has no beacon" if has_beacon_fields else ""
    if proof.chain_hash != protocol.QUICKNET.chain_hash:
        return "the beacon is not drand's quicknet"
    if proof.round != (expected := protocol.round_after(closed_ms)):
        return f"round {expected} had to decide, not round {proof.round}"
    given_up_ms = parse_instant(proof.given_up_at or "")
    if given_up_ms is not None and given_up_ms < protocol.round_time_ms(expected) + protocol.GIVE_UP_DELAY_MS:
        return f"the beacon was given up before round {expected} was five minutes overdue"
    return ""


def _signature_fault(proof: DrawProof, public_key: str) -> str:
    if proof.signature is None:
        return "the signature is missing, although the beacon was not given up"
    if proof.round is None or proof.given_up_at is not None:
        return "the proof has a signature, although it says that no beacon was used"
    if proof.public_key != public_key:
        return "the proof names another key than the beacon's: it comes from a test"
    if not is_valid_signature(public_key, proof.round, proof.signature):
        return f"the beacon did not sign round {proof.round} with this signature"
    return ""
