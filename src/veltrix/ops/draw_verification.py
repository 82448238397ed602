"""Verifies a draw offline by repeating it from its published proof, list and results.

The server commits to a secret in advance. The draw's seed combines that secret, the hash of the entry list,
and normally one round (a signed random value) of the public randomness beacon drand.

`docs/api/draw-protocol.md` describes the files and the checks. The `_*_fault` functions return an error
message, or an empty string if the check passes.
"""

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
from veltrix.domain import limits
from veltrix.domain.draws import protocol
from veltrix.domain.draws.protocol import EntryOutcome, Seats
from veltrix.domain.identifiers import REGISTRATION, is_id
from veltrix.features.events.draw_proof import DrawProof
from veltrix.features.events.draw_weaknesses import Weakness, late_ms, time_ms, weaknesses_of
from veltrix.foundation.schemas.registration_requests import parse_instant

_ENTRY: Final = re.compile(r"[0-9a-f]{64}")
# One number of seats for each capacity pool, such as "2,0".
_SEATS: Final = r"(?:0|[1-9][0-9]{0,8})(?:,(?:0|[1-9][0-9]{0,8}))*"
_LIST_LINE: Final = re.compile(rf"{_ENTRY.pattern}(?: {_SEATS})?|(?:removed|seats|outside) {_SEATS}")
_RESULT_LINE: Final = re.compile(rf"{_ENTRY.pattern} (?:{'|'.join(EntryOutcome)})")
# The short form of an entry id, such as "7KQ4-9XWD".
_SHORT_ENTRY: Final = re.compile(r"([0-9A-HJKMNP-TV-Z]{4})[- ]?([0-9A-HJKMNP-TV-Z]{4})")
_LOOKALIKES: Final = str.maketrans("OIL", "011")
"""Corrects letters that people type for similar digits in a short entry id."""
_GZIP_MAGIC: Final = b"\x1f\x8b"


class UnusableInput(Exception):
    """A file or an entry is malformed, so the draw cannot be verified."""


class Check(StrEnum):
    COMMITMENT = "commitment"  # the revealed secret is the one that the server committed to
    LIST = "list"  # the entry list is well-formed and has the published hash
    ROUND = "round"  # the beacon round is the one that the protocol prescribes
    SIGNATURE = "signature"  # the beacon has signed that round
    WINNERS = "winners"  # repeating the draw gives the published results


@dataclass(slots=True)
class Verification:
    """The result of verifying a draw."""

    passed: list[Check] = field(default_factory=list)
    failures: dict[Check, str] = field(default_factory=dict)
    """The reason for each failed check."""
    weaknesses: list[Weakness] = field(default_factory=list)
    """Reasons to trust the draw less that fail no check, such as a draw without a beacon."""
    late_ms: int = 0
    """How long after the announced closing time the list and the beacon round became final."""
    seed: str | None = None
    """The random seed; None unless the proof is valid and its secret revealed."""
    order: list[str] = field(default_factory=list)
    """The entry ids in drawn order; empty without a seed."""
    seats: Seats = ()
    """The number of seats to draw in each pool; empty if the list is invalid."""
    seats_outside_draw: Seats = ()
    """The number of seats in each pool that were taken without the draw; empty if the list is invalid."""
    outcomes: dict[str, EntryOutcome] = field(default_factory=dict)
    """The outcome by entry id; empty unless the results were verified."""


class SavedList(NamedTuple):
    """A downloaded list's lines. `file_hash` differs from the list hash if saving changed the bytes."""

    lines: list[str]
    file_hash: str


def read_proof(path: Path) -> DrawProof:
    """Read and validate a proof file. Raises `UnusableInput`."""
    _, text = _read(path, limits.DRAW_PROOF_MAX_BYTES)
    try:
        document = msgspec.json.decode(text)
    except (msgspec.DecodeError, RecursionError):
        raise UnusableInput(f"{path} is not the proof of a draw: it is not JSON") from None
    if not isinstance(document, dict) or "protocol" not in document:
        raise UnusableInput(f"{path} is not the proof of a draw: it names no protocol")
    if document["protocol"] not in (protocol.VERSION_1, protocol.VERSION_2, protocol.VERSION_3):
        raise UnusableInput(f"{path} has another protocol than those that this version knows")
    try:
        proof = msgspec.convert(document, DrawProof)
    except msgspec.ValidationError as error:
        raise UnusableInput(f"{path} is damaged: {error}") from None
    for name in ("closes_at", "closed_at", "round_fixed_at", "published_at", "given_up_at"):
        if (time := getattr(proof, name)) is not None and parse_instant(time) is None:
            raise UnusableInput(f"{path} is damaged: {name} is not a time")
    if proof.removals is not None and proof.removals.keys() != set(protocol.Removal):
        raise UnusableInput(f"{path} is damaged: removals must have {', '.join(protocol.Removal)}")
    if None in (proof.closed_at, proof.entries, proof.list_hash):
        raise UnusableInput(f"{path} was saved before the list was fixed, so there is nothing to check yet")
    return proof


def read_list(path: Path) -> SavedList:
    """Read a file with the list of entries. Raises `UnusableInput`."""
    return _read_lines(path, _LIST_LINE, "a list of entries", "an entry")


def read_results(path: Path) -> list[str]:
    """Read the lines of a results file. Raises `UnusableInput`."""
    return _read_lines(path, _RESULT_LINE, "the results of a draw", "an entry with its outcome").lines


def _read_lines(
    path: Path, pattern: re.Pattern[str], file_description: str, line_description: str
) -> SavedList:
    raw_bytes, text = _read(path, limits.DRAW_LIST_MAX_BYTES)
    lines = []
    for number, line in enumerate(map(str.strip, io.StringIO(text, None)), 1):
        if pattern.fullmatch(line):
            lines.append(line)
        elif line:
            raise UnusableInput(
                f"{path} is not {file_description}: line {number:,} is not {line_description}"
            )
    return SavedList(lines, protocol.list_hash(raw_bytes))


def _read(path: Path, max_bytes: int) -> tuple[bytes, str]:
    """Return the file's raw bytes and its text. Accepts gzip, a byte order mark and PowerShell's UTF-16."""
    try:
        with path.open("rb") as file:
            raw_bytes = content = file.read(max_bytes + 1)
        if content.startswith(_GZIP_MAGIC) and len(content) <= max_bytes:
            content = gzip.GzipFile(fileobj=io.BytesIO(content)).read(max_bytes + 1)
        if len(content) > max_bytes:
            raise UnusableInput(f"{path} has more than {max_bytes:,} bytes, which is too much for this file")
        is_utf16 = content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
        return raw_bytes, content.decode("utf-16" if is_utf16 else "utf-8-sig")
    except (gzip.BadGzipFile, EOFError, zlib.error, UnicodeDecodeError):
        raise UnusableInput(f"{path} is damaged, or not a text file") from None
    except OSError as error:
        raise UnusableInput(f"{path} cannot be read: {error.strerror}") from None


def find_entries(name: str, lines: list[str]) -> list[str]:
    """Return the entries that match an entry id, short id or registration id. Raises `UnusableInput`."""
    name = name.strip()
    entries = [match[0] for match in map(_ENTRY.match, lines) if match]
    if short := _SHORT_ENTRY.fullmatch(name.upper().translate(_LOOKALIKES)):
        short_form = "-".join(short.groups())
        return [entry for entry in entries if protocol.short_entry(entry) == short_form]
    entry_id = protocol.entry_id(name) if is_id(REGISTRATION, name) else name.lower()
    if not _ENTRY.fullmatch(entry_id):
        raise UnusableInput(f"{name[:80]!r} is not an entry, such as 7KQ4-9XWD or its 64 hex digits")
    return [entry_id] if entry_id in entries else []


def verify(
    proof: DrawProof,
    lines: list[str],
    public_key: str = protocol.QUICKNET.public_key,
    results: list[str] | None = None,
) -> Verification:
    """Run every check for which the proof has data. Trusts only `public_key`, never the proof's key."""
    assert proof.list_hash is not None
    faults = {Check.LIST: _list_fault(proof, lines), Check.ROUND: _round_fault(proof)}
    if proof.secret is not None:
        is_committed = protocol.commitment(proof.secret, proof.chain_hash) == proof.commitment
        faults[Check.COMMITMENT] = "" if is_committed else "the secret does not match the commitment"
        needs_signature = proof.chain_hash is not None and proof.given_up_at is None
        if proof.signature is not None or needs_signature:
            faults[Check.SIGNATURE] = _signature_fault(proof, public_key)
    is_test = proof.signature is not None and public_key != protocol.QUICKNET.public_key
    result = Verification(weaknesses=weaknesses_of(proof, is_test=is_test), late_ms=late_ms(proof))
    # Besides the entries, the list has the header lines "removed", "seats" and "outside".
    requested_seats = {} if faults[Check.LIST] else dict(map(_parse_line, lines))
    requested_seats.pop("removed", None)
    result.seats = requested_seats.pop("seats", ())
    result.seats_outside_draw = requested_seats.pop("outside", ())
    if proof.secret is not None and not any(faults.values()):
        result.seed = protocol.seed(proof.secret, proof.list_hash, proof.signature)
        result.order = protocol.drawn_order(result.seed, requested_seats)
        if results is not None:
            faults[Check.WINNERS] = _check_winners(proof, requested_seats, results, result)
        elif proof.protocol != protocol.VERSION_1:
            result.weaknesses.append(Weakness.NO_RESULTS)
    result.passed = [check for check in Check if faults.get(check) == ""]
    result.failures = {check: faults[check] for check in Check if faults.get(check)}
    return result


def _parse_line(line: str) -> tuple[str, Seats]:
    name, _, numbers = line.partition(" ")
    return name, tuple(map(int, numbers.split(","))) if numbers else ()


def _check_winners(
    proof: DrawProof, requested_seats: dict[str, Seats], results: list[str], verification: Verification
) -> str:
    """Return an error message, or "" after adding the verified outcomes to `verification`."""
    if proof.protocol == protocol.VERSION_1 or proof.results_hash is None:
        return "the proof names no results: it is of version 1, or was saved before the draw finished"
    if protocol.list_hash(protocol.list_file(results)) != proof.results_hash:
        return "the file is not the results that the proof names"
    if [line.split()[0] for line in results] != list(requested_seats):
        return "the results have other entries than the list"
    outcomes = {entry: EntryOutcome(outcome) for entry, outcome in map(str.split, results)}
    withdrawn = {entry for entry, outcome in outcomes.items() if outcome is EntryOutcome.WITHDRAWN}
    # In protocol version 3, withdrawn entries still count when the winners are computed.
    counted_withdrawals = withdrawn if proof.protocol == protocol.VERSION_3 else set()
    competing_entries = (
        entry
        for entry in verification.order
        if outcomes[entry] not in protocol.SKIPPED or entry in counted_withdrawals
    )
    winners = protocol.winners(competing_entries, verification.seats, requested_seats)
    for place, entry in enumerate(verification.order, 1):
        if entry not in counted_withdrawals and (entry in winners) != (outcomes[entry] is EntryOutcome.WON):
            expected = "win" if entry in winners else "wait"
            return f"place {place:,} had to {expected}, but the results say {outcomes[entry]}"
    verification.outcomes = outcomes
    if {EntryOutcome.CANCELLED, EntryOutcome.ERASED}.intersection(outcomes.values()):
        verification.weaknesses.append(Weakness.INTERVENED)
    if winners & counted_withdrawals:
        verification.weaknesses.append(Weakness.WINNER_WITHDRAWN)
    return ""


def _list_fault(proof: DrawProof, lines: list[str]) -> str:
    # Version 1 lists only entry ids. Version 2 adds two header lines and the seats per pool, and version 3
    # puts a line of removals before them.
    header = ["seats", "outside"] if proof.protocol != protocol.VERSION_1 else []
    rows = list(map(_parse_line, lines))
    if proof.protocol == protocol.VERSION_3:
        if not proof.removals or lines[:1] != [protocol.removals_line(proof.removals)]:
            return "the file does not begin with the removals that the proof names"
        del rows[0]
    names = [name for name, _ in rows]
    pool_count = len(rows[0][1]) if header and rows else 0
    entries = names[len(header) :]
    is_well_formed = names[: len(header)] == header and all(map(_ENTRY.fullmatch, entries))
    if not is_well_formed or any(len(seats) != pool_count for _, seats in rows):
        return f"the file is not a list of {proof.protocol}"
    for number, (previous, entry) in enumerate(pairwise(entries), 2):
        if entry <= previous:
            return f"entry {number:,} " + ("is there twice" if entry == previous else "is out of order")
    if len(entries) != proof.entries:
        return f"the file has {len(entries):,} entries, but the proof says {proof.entries:,}"
    if protocol.list_hash(protocol.list_file((), lines)) != proof.list_hash:
        return "the file is not the list that the proof names"
    return ""


def _round_fault(proof: DrawProof) -> str:
    """Check that the right round of drand, the public randomness beacon, was chosen for the draw."""
    closed_ms, round_chosen_ms = time_ms(proof.closed_at), time_ms(proof.round_fixed_at)
    if closed_ms < time_ms(proof.closes_at):
        return "the list was fixed before the announced time"
    # `chain_hash` identifies the beacon.
    if proof.chain_hash is None:
        has_beacon_fields = (proof.round, proof.given_up_at) != (None, None)
        return "the proof names a round, but the draw has no beacon" if has_beacon_fields else ""
    if proof.chain_hash != protocol.QUICKNET.chain_hash:
        return "the beacon is not drand's quicknet"
    expected = protocol.round_after(closed_ms)
    # After version 1, the round is chosen later, unless the organizer gives up the beacon before that.
    was_given_up_before_choice = proof.given_up_at is not None and not round_chosen_ms
    if proof.protocol != protocol.VERSION_1 and not was_given_up_before_choice:
        if proof.round is None and proof.secret is None:
            return ""  # no round is chosen until a drand server (relay) responds
        if proof.latest_round is None or round_chosen_ms < closed_ms:
            return "the round was not chosen after the list was fixed"
        if proof.secret is not None and time_ms(proof.published_at) < round_chosen_ms:
            return "the proof does not say when the list and its round were published"
        expected = protocol.deciding_round(round_chosen_ms, proof.latest_round)
    if proof.round != expected:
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
