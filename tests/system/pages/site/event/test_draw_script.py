"""Tests that the JavaScript verifier of ticket draws, run by Deno, agrees with the test vectors and with
Python.

A draw's proof has a secret, the hash of the entry list and a signature from a public randomness beacon. They
give the seed that determines each entry's place. The vectors cover versions 1 and 2 of the protocol. Failures
invalidate a proof, while weaknesses are only warnings.
"""

import json
import os
import subprocess

from deno import find_deno_bin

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
    ROUNDS,
    SEED_V2,
    join_lines,
)
from tests.support.paths import SOURCE
from veltrix.domain.draws import protocol

SCRIPT = """
import * as draw from %s;
const results = [];
for (const [name, ...values] of await new Response(Deno.stdin.readable).json()) {
  for (const file of name === "verifyDraw" ? [1, 3] : [])
    values[file] = new TextEncoder().encode(values[file]);
  if (name === "roundAfter") values[0] = Date.parse(values[0]);
  results.push(await draw[name](...values));
}
console.log(JSON.stringify(results));
"""
"""JavaScript that runs the calls from stdin. Arguments 1 and 3 of `verifyDraw` are files, passed as bytes."""


def run_script(directory, calls):
    """Return the result of each call, which is a function name followed by its arguments."""
    path = directory / "calls.js"
    path.write_text(SCRIPT % json.dumps((SOURCE / "pages/site/event/assets/draw_protocol.js").as_uri()))
    process = subprocess.run(
        [find_deno_bin(), "run", "--quiet", "--no-config", "--no-remote", path],
        input=json.dumps(calls),
        env=os.environ | {"DENO_NO_UPDATE_CHECK": "1", "DENO_DIR": str(directory), "NO_COLOR": "1"},
        capture_output=True,
        text=True,
        check=False,
    )
    assert process.returncode == 0, process.stderr
    return json.loads(process.stdout)


def test_script_reproduces_the_version_1_test_vectors(tmp_path):
    secret, list_hash = PROOF["secret"], PROOF["list_hash"]
    expected = {
        ("commitmentOf", secret, PROOF["chain_hash"]): PROOF["commitment"],
        ("commitmentOf", secret, None): EXPECTED_VALUES["commitment without a beacon"],
        ("seedOf", secret, list_hash, PROOF["signature"]): EXPECTED_VALUES["seed"],
        ("seedOf", secret, list_hash, None): EXPECTED_VALUES["seed without the signature"],
        **{("entryIdOf", vector.registration): vector.entry for vector in ENTRIES},
        **{("roundAfter", closed_at): number for closed_at, number in ROUNDS.items()},
    }
    assert run_script(tmp_path, list(expected)) == list(expected.values())
    proofs = (PROOF, CASES["given up"].proof)
    calls = [
        ["verifyDraw", proof, join_lines(ENTRY_LINES), vector.entry] for vector in ENTRIES for proof in proofs
    ]
    places = [place for vector in ENTRIES for place in (vector.place, vector.place_without_signature)]
    assert [result["place"] for result in run_script(tmp_path, calls)] == places


def test_script_reproduces_the_version_2_test_vectors(tmp_path):
    results = run_script(
        tmp_path,
        [["verifyDraw", PROOF_V2, join_lines(ENTRY_LINES_V2), entry, RESULTS_V2] for entry in ENTRY_LINES],
    )
    assert [(result["seed"], result["place"], result["outcome"]) for result in results] == [
        (SEED_V2, PLACES_V2[entry], outcome) for entry, outcome in map(str.split, RESULTS_V2.splitlines())
    ]


def test_each_variation_gets_its_verdict(tmp_path):
    """The verdicts are those of `veltrix draw verify`."""
    calls = [
        ["verifyDraw", case.proof, join_lines(case.lines), ENTRY_LINES[1], case.results]
        for case in CASES.values()
    ]
    for (name, case), result in zip(CASES.items(), run_script(tmp_path, calls), strict=True):
        assert (result["failures"], result["weaknesses"]) == (case.failures, case.weaknesses), name
        assert (result["place"] is None) == bool(
            set(case.failures) - {"winners"} or not case.proof["entries"]
        ), name


def test_script_detects_a_test_beacon_an_unlisted_entry_and_a_malformed_list(tmp_path):
    """A malformed list must fail even if the proof has its hash."""
    file = join_lines(ENTRY_LINES)
    calls = [
        ["verifyDraw", PROOF | {"public_key": "a" * 192}, file, None],
        ["verifyDraw", PROOF, file, "0" * 64],
    ]
    for malformed in (file.upper(), file.replace("\n", " "), file[:-1]):
        proof = PROOF | {"list_hash": protocol.list_hash(malformed.encode())}
        calls.append(["verifyDraw", proof, malformed, None])
    test_beacon, unlisted, *others = run_script(tmp_path, calls)
    assert test_beacon["weaknesses"] == ["test_beacon"]
    assert (unlisted["listed"], unlisted["place"]) == (False, None)
    assert [result["failures"] for result in others] == 3 * [["list"]]


def test_both_implementations_agree_on_a_long_list(tmp_path):
    """4,321 entries are hashed in several batches, and the last batch is incomplete."""
    entries = [protocol.entry_id(f"reg_{number:032x}") for number in range(4_321)]
    file = protocol.list_file(entries)
    proof = PROOF | {"entries": len(entries), "list_hash": protocol.list_hash(file)}
    order = protocol.drawn_order(
        protocol.seed(PROOF["secret"], proof["list_hash"], PROOF["signature"]), entries
    )
    places = [1, 2_000, 4_321]
    calls = [["verifyDraw", proof, file.decode(), order[place - 1]] for place in places]
    assert [result["place"] for result in run_script(tmp_path, calls)] == places
