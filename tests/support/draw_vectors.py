"""Test vectors for verifiers of a draw (a ticket lottery).

The current version is parsed from docs/api/draw-protocol.md, and earlier ones are in tests/golden/draws.

A draw publishes a proof and a list of entries, and takes its randomness from a public beacon. `CASES` holds
valid and tampered proofs with the verdict that both the Python and the JavaScript verifier must reach. A 2 or
3 in a name is the protocol version; names without a number are for version 1.
"""

from __future__ import annotations

import json
import re
from hashlib import sha256
from typing import NamedTuple

from tests.support.paths import GOLDEN, ROOT

_TEXT = (ROOT / "docs/api/draw-protocol.md").read_text(encoding="utf-8").partition("## Test vectors")[2]
_VERSION_1 = json.loads((GOLDEN / "draws/version-1.json").read_bytes())
_VERSION_2 = json.loads((GOLDEN / "draws/version-2.json").read_bytes())


class Vector(NamedTuple):
    """The ids of an entry and its expected places in the draw."""

    registration: str
    entry: str
    short: str  # the abbreviated entry id that people see
    place: int
    place_without_signature: int  # the place if the organizer gives up waiting for the beacon


PROOF = _VERSION_1["proof"]
ENTRIES = [Vector(**entry) for entry in _VERSION_1["entries"]]
EXPECTED_VALUES = _VERSION_1["values"]
ROUNDS = _VERSION_1["round_by_closing_time"]
ENTRY_LINES = sorted(vector.entry for vector in ENTRIES)


def join_lines(lines: list[str]) -> str:
    return "".join(f"{line}\n" for line in lines)


class Case(NamedTuple):
    """A verifier's input, with the checks that must fail and the weaknesses (warnings) that it must
    report.
    """

    proof: dict
    lines: list[str]
    failures: list[str]
    weaknesses: list[str]
    results: str | None = None


def _case(failure: str = "", weakness: str = "", lines: list[str] = ENTRY_LINES, **changes: object) -> Case:
    """Return a case whose proof has `changes`. `failure` and `weakness` are space-separated names."""
    return Case(PROOF | changes, lines, failure.split(), weakness.split())


def _with_matching_list(lines: list[str]) -> dict:
    """Return proof fields that match a tampered entry list, as a dishonest operator would publish."""
    return {
        "lines": lines,
        "entries": len(lines),
        "list_hash": sha256(join_lines(lines).encode()).hexdigest(),
    }


# The organizer may give up on the beacon five minutes after its round was due (15:59:24), at the earliest.
_GIVEN_UP = {"given_up_at": "2023-08-23T16:04:24.000Z", "signature": None}
_NO_BEACON = dict.fromkeys(("chain_hash", "public_key", "round", "signature"))
_COMMITTED_WITHOUT_BEACON = _NO_BEACON | {"commitment": EXPECTED_VALUES["commitment without a beacon"]}
CASES = {
    "valid": _case(),
    "no entries": _case(**_with_matching_list([])),
    "no beacon": _case(weakness="no_beacon", **_COMMITTED_WITHOUT_BEACON),
    "given up": _case(weakness="given_up", **_GIVEN_UP),
    "given up early": _case("round", "given_up", **_GIVEN_UP | {"given_up_at": "2023-08-23T16:04:23.999Z"}),
    # The entry list was fixed at 15:58:53.250. That must not precede the announced time (`closes_at`), and
    # counts as late from 30 s after it.
    "almost late": _case(closes_at="2023-08-23T15:58:23.251Z"),
    "late": _case(weakness="late", closes_at="2023-08-23T15:58:23.250Z"),
    "early": _case("round", closes_at="2023-08-23T15:58:53.251Z"),
    "other secret": _case("commitment", secret="ff" * 32),
    "beacon denied afterwards": _case("commitment", "no_beacon", **_NO_BEACON),
    "beacon dropped silently": _case("signature", signature=None),
    "given up but signed": _case("signature", "given_up", given_up_at=_GIVEN_UP["given_up_at"]),
    "signed without a beacon": _case(
        "signature", "no_beacon", **_COMMITTED_WITHOUT_BEACON | {"signature": PROOF["signature"]}
    ),
    "round without a beacon": _case("round", "no_beacon", **_COMMITTED_WITHOUT_BEACON | {"round": 1000}),
    # The round, at 15:59:24, must come at least 30 s after the list was fixed.
    "round too soon": _case("round", closed_at="2023-08-23T15:58:54.001Z"),
    "other chain": _case("commitment round", chain_hash="ab" * 32),
    "entry dropped": _case("list", lines=ENTRY_LINES[1:]),
    "entry replaced": _case("list", lines=[*ENTRY_LINES[:-1], "f" * 64]),
    "wrong count": _case("list", entries=6),
    "entry twice": _case("list", **_with_matching_list([ENTRY_LINES[0], *ENTRY_LINES])),
    "unsorted": _case("list", **_with_matching_list(ENTRY_LINES[::-1])),
}

PROOF_V2, ENTRY_LINES_V2 = _VERSION_2["proof"], _VERSION_2["list"]
RESULTS_V2 = join_lines(_VERSION_2["results"])
SEED_V2, PLACES_V2 = _VERSION_2["seed"], _VERSION_2["places"]


def _case_2(
    failure: str = "", weakness: str = "", lines=ENTRY_LINES_V2, results=RESULTS_V2, **changes: object
) -> Case:
    return Case(PROOF_V2 | changes, lines, failure.split(), weakness.split(), results)


def _tampered_results(old: str, new: str, original: str = RESULTS_V2) -> dict:
    """Return tampered results with a matching hash."""
    results = original.replace(old, new, 1)
    return {"results": results, "results_hash": sha256(results.encode()).hexdigest()}


def _with_matching_list_v2(lines: list[str]) -> dict:
    """Return proof fields that match a list with header lines, which are shorter than an entry's hash."""
    return _with_matching_list(lines) | {"entries": sum(len(line) >= 64 for line in lines)}


_NO_ENTRIES = _with_matching_list_v2(ENTRY_LINES_V2[:2]) | _tampered_results(RESULTS_V2, "")
_NO_RELAY = {"round_fixed_at": None, "latest_round": None}
CASES |= {
    "2: valid": _case_2(),
    "2: no entries": _case_2(**_NO_ENTRIES),
    "2: a loser wins": _case_2("winners", **_tampered_results("waitlisted", "won")),
    "2: a winner waits": _case_2("winners", **_tampered_results("won", "waitlisted")),
    "2: a withdrawal is hidden": _case_2(
        "winners", **_tampered_results("withdrawn_by_entrant", "waitlisted")
    ),
    "2: a result is missing": _case_2(
        "winners", **_tampered_results(RESULTS_V2.splitlines(keepends=True)[0], "")
    ),
    "2: a stranger's result": _case_2("winners", **_tampered_results(ENTRY_LINES[0], "0" * 64)),
    "2: other results": _case_2("winners", results_hash="0" * 64),
    "2: cancelled": _case_2(
        "", "intervened", **_tampered_results("withdrawn_by_entrant", "cancelled_by_organizer")
    ),
    "2: erased": _case_2(
        "", "intervened", **_tampered_results("withdrawn_by_entrant", "erased_by_organizer")
    ),
    "2: more seats": _case_2("list", lines=["seats 5,2", *ENTRY_LINES_V2[1:]]),
    "2: no seats": _case_2("list", **_with_matching_list_v2(ENTRY_LINES_V2[2:])),
    "2: a pool of its own": _case_2(
        "list", **_with_matching_list_v2([*ENTRY_LINES_V2[:-1], f"{ENTRY_LINES[-1]} 0,0,1"])
    ),
    "2: passed off as version 1": _case_2("list", protocol="veltrix-draw-1"),
    # The deciding round, 1000, must be at least 11 rounds after the relay's latest.
    "2: stale relay": _case_2(latest_round=900),
    "2: slow clock ignored": _case_2("round", latest_round=990),
    "2: no relay asked": _case_2("round", **_NO_RELAY),
    "2: given up without a relay": _case_2(weakness="given_up", **_NO_RELAY, **_GIVEN_UP, **_NO_ENTRIES),
    "2: round before the list": _case_2("round", round_fixed_at="2023-08-23T15:58:51.249Z"),
    "2: round chosen late": _case_2(weakness="late", closes_at="2023-08-23T15:58:22.000Z"),
    "2: never published": _case_2("round", published_at=None),
    "2: published just in time": _case_2(published_at="2023-08-23T15:59:23.999Z"),
    "2: published late": _case_2(weakness="published_late", published_at="2023-08-23T15:59:24.000Z"),
}

_PROOF_3, _LIST_3, _RESULTS_3 = re.findall(r"```\w+\n(.*?)```", _TEXT, re.DOTALL)
_VERSION_3 = json.loads(_PROOF_3) | {"lines": _LIST_3.splitlines(), "results": _RESULTS_3}
_ERASED = _NO_ENTRIES | _with_matching_list_v2(["removed 2,0,6,0", *ENTRY_LINES_V2[:2]])


def _case_3(failure: str = "", weakness: str = "", **changes: object) -> Case:
    return _case_2(failure, weakness, **_VERSION_3 | changes)


CASES |= {
    "3: valid": _case_3(weakness="winner_withdrawn"),
    "3: no withdrawal": _case_3(**_tampered_results("withdrawn_by_entrant", "won", _RESULTS_3)),
    "3: a loser wins": _case_3("winners", **_tampered_results("waitlisted", "won", _RESULTS_3)),
    "3: a skipped entry uses no seats": _case_3(
        "winners", **_tampered_results("withdrawn_by_entrant", "cancelled_by_organizer", _RESULTS_3)
    ),
    "3: erased before closing": _case_3(
        "", "intervened_early", **_ERASED, removals=_VERSION_3["removals"] | {"erased_by_organizer": 6}
    ),
    "3: the proof hides removals": _case_3("list", **_ERASED),
    "3: the proof has no removals": _case_3("list", removals=None),
    "3: the list has no removals": _case_3("list", **_with_matching_list_v2(ENTRY_LINES_V2)),
    "3: passed off as version 2": _case_3("list", protocol="veltrix-draw-2"),
}
