"""Tests of `veltrix draw verify`, which recomputes a ticket lottery (draw) offline from its published files.

The proof contains the hash of the entry list, the server's secret and the signature of one round of the drand
randomness beacon. Together they seed the order of the entries. The verdict "PASS, BUT WEAKER" means that no
check failed, but that the files prove less than usual.

The imported test vectors describe two draws, both with their expected seed and order. The first has five
entries and uses round 1000. The second also has a results file with each entry's outcome.
"""

import gzip
import json
from hashlib import sha256

import pytest

from tests.support.drand import PUBLIC_KEY, REAL_ROUNDS, sign
from tests.support.draw_vectors import (
    CASES,
    ENTRIES,
    ENTRY_LINES,
    ENTRY_LINES_V2,
    EXPECTED_VALUES,
    PLACES_V2,
    PROOF,
    PROOF_V2,
    RESULTS_V2,
    SEED_V2,
    join_lines,
)
from veltrix.domain import limits

pytestmark = pytest.mark.extended

PROOF_TEXT, LIST_TEXT = json.dumps(PROOF, indent=2), join_lines(ENTRY_LINES)


@pytest.fixture
def verify(run_in_process, tmp_path):
    """Runs the command on a proof (a dict or the file's bytes) and a list file."""

    def run(*options, proof=PROOF, entries=LIST_TEXT, results=None):
        if results is not None:
            (tmp_path / "results").write_text(results)
            options = ("results", *options)
        (tmp_path / "proof").write_bytes(json.dumps(proof).encode() if isinstance(proof, dict) else proof)
        (tmp_path / "list").write_bytes(entries.encode() if isinstance(entries, str) else entries)
        return run_in_process("draw", "verify", "proof", "list", *options)

    return run


@pytest.mark.parametrize("name", CASES)
def test_each_proof_variant_gets_its_verdict_in_json_and_text(verify, name):
    case = CASES[name]
    report = json.loads(
        verify("--json", proof=case.proof, entries=join_lines(case.lines), results=case.results).stdout
    )
    assert (list(report["failures"]), report["weaknesses"]) == (case.failures, case.weaknesses)
    result = verify(proof=case.proof, entries=join_lines(case.lines), results=case.results)
    verdict = "FAIL:" if case.failures else "PASS, BUT WEAKER:" if case.weaknesses else "PASS:"
    assert f"VERDICT {verdict}" in result.stdout
    assert result.stdout.count("\nWEAKER ") == len(case.weaknesses)
    assert result.returncode == (1 if case.failures else 0)
    assert (report["seed"] is None) == bool(set(case.failures) - {"winners"})


@pytest.mark.quick
def test_the_winners_are_recomputed(verify):
    """Without the results file, only the order of the entries is verified."""
    files = {"proof": PROOF_V2, "entries": join_lines(ENTRY_LINES_V2)}
    for entry, outcome in map(str.split, RESULTS_V2.splitlines()):
        report = json.loads(verify("--entry", entry, "--json", **files, results=RESULTS_V2).stdout)
        assert (report["places"], report["outcomes"]) == ({entry: PLACES_V2[entry]}, {entry: outcome})
    assert (report["seed"], report["seats"], report["outside"]) == (SEED_V2, [4, 2], [1, 0])
    with_results = verify(**files, results=RESULTS_V2).stdout
    order_only = verify(**files).stdout
    assert "withdrew 1 of the entries, and the organizer cancelled 0 and erased 0." in with_results
    assert "PASS: the winners follow" in with_results
    assert "winners were not checked" in order_only and "WEAKER: the order follows" in order_only
    assert verify(**files, results=files["entries"]).returncode == 2


def test_entry_is_found_by_id_registration_or_short_code(verify):
    for vector in ENTRIES:
        typed = vector.short.lower().replace("-", "").replace("0", "o").replace("1", "l")
        for name in (vector.entry, vector.entry.upper(), vector.registration, vector.short, f" {typed} "):
            report = json.loads(verify("--entry", name, "--json").stdout)
            assert report["places"] == {vector.entry: vector.place}
            assert report["seed"] == EXPECTED_VALUES["seed"]
    assert f"has place {ENTRIES[0].place} of 5" in verify("--entry", ENTRIES[0].short).stdout
    missing = verify("--entry", "ZZZZ-ZZZZ")
    assert missing.returncode == 1
    assert "not on the list" in missing.stdout
    assert verify("--entry", "Ada").returncode == 2


def test_a_real_signature_of_another_round_fails(verify):
    """Otherwise the operator could choose a beacon round that gives the desired winners."""
    result = verify(proof=PROOF | {"signature": REAL_ROUNDS[123]})
    assert result.returncode == 1
    assert "did not sign round 1000" in result.stdout
    result = verify(proof=PROOF | {"signature": REAL_ROUNDS[123], "round": 123})
    assert result.returncode == 1
    assert "round 1000 had to decide" in result.stdout


def test_proof_signed_by_test_beacon_fails_unless_its_key_is_given(verify):
    """Even with `--test-beacon-key`, the output warns that the randomness did not come from drand."""
    proof = PROOF | {"signature": sign(1000), "public_key": PUBLIC_KEY}
    assert verify(proof=proof).returncode == 1
    assert verify(proof=proof | {"public_key": PROOF["public_key"]}).returncode == 1
    result = verify("--test-beacon-key", PUBLIC_KEY, proof=proof)
    assert result.returncode == 0
    assert "WEAKER  the beacon was not drand" in result.stdout


def test_before_the_draw_only_the_list_is_checked(verify):
    result = verify("--entry", ENTRIES[0].short, proof=PROOF | {"secret": None, "signature": None})
    assert result.returncode == 1
    assert all(words in result.stdout for words in ("ok      list", "is in the file", "VERDICT INCOMPLETE"))


@pytest.mark.parametrize(
    "encode",
    [
        lambda text: text.replace("\n", "\r\n").encode("utf-8-sig"),
        lambda text: text.replace("\n", "\r\n").encode("utf-16"),
        lambda text: text.rstrip().encode(),
        lambda text: f"\n{text}\n\n".encode(),
        lambda text: gzip.compress(text.encode()),
    ],
    ids=["notepad", "powershell", "no last line feed", "blank lines", "still compressed"],
)
def test_reencoded_or_compressed_files_pass_with_a_note(verify, encode):
    result = verify(proof=encode(PROOF_TEXT), entries=(file := encode(LIST_TEXT)))
    assert result.returncode == 0
    assert sha256(file).hexdigest() in result.stdout
    assert "NOTE" in result.stdout and "NOTE" not in verify().stdout


UNUSABLE_FILE_CASES = {
    "swapped": ({"proof": LIST_TEXT.encode(), "entries": PROOF_TEXT}, "it is not JSON"),
    "empty": ({"proof": b""}, "it is not JSON"),
    "deep": ({"proof": b"[" * 50_000}, "it is not JSON"),
    "saved error": ({"proof": {"title": "Not found"}}, "names no protocol"),
    "newer": ({"proof": PROOF | {"protocol": "veltrix-draw-4"}}, "another protocol"),
    "short secret": ({"proof": PROOF | {"secret": "00"}}, "$.secret"),
    "line feed": ({"proof": PROOF | {"secret": PROOF["secret"] + "\n"}}, "$.secret"),
    "no time": ({"proof": PROOF | {"closed_at": "soon"}}, "closed_at is not a time"),
    "open": ({"proof": PROOF | {"list_hash": None}}, "before the list was fixed"),
    "saved page": ({"entries": "<!DOCTYPE html>"}, "line 1 is not"),
    "cut off": ({"entries": LIST_TEXT[:-9]}, "line 5 is not"),
    "binary": ({"entries": b"\x80\x81"}, "not a text file"),
    "cut off gzip": ({"entries": gzip.compress(LIST_TEXT.encode())[:40]}, "is damaged"),
    "large": ({"proof": b" " * (limits.DRAW_PROOF_MAX_BYTES + 1)}, "too much"),
    "large inside": ({"proof": gzip.compress(b" " * (limits.DRAW_PROOF_MAX_BYTES + 1))}, "too much"),
}


@pytest.mark.parametrize("name", UNUSABLE_FILE_CASES)
def test_unusable_files_are_explained(verify, name):
    files, message = UNUSABLE_FILE_CASES[name]
    result = verify(**files)
    assert (result.returncode, result.stdout) == (2, "")
    assert message in " ".join(result.stderr.split())


def test_a_missing_file_is_named(run_in_process):
    result = run_in_process("draw", "verify", "nothing.json", "list")
    assert result.returncode == 2
    assert "nothing.json cannot be read" in result.stderr
