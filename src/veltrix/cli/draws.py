"""`veltrix draw`: repeats a draw from its published files."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Final

import typer

from veltrix.cli.common.exit_codes import ExitCode
from veltrix.cli.common.options import Json

if TYPE_CHECKING:
    from veltrix.ops.draw_verification import Verification
    from veltrix.schemas.draw_proof import DrawProof

_WEAKNESSES: Final = {
    "no_beacon": "no beacon was used, so the operator could have known and steered the result",
    "given_up": "the organizer gave up the beacon, so the operator could have chosen between two results",
    "test_beacon": "the beacon was not drand, so whoever has its key could have known the result",
    "late": "the list was fixed {late_s:,} s later than announced, so the operator could have waited for a "
    "better round",
}
_VERDICTS: Final = {
    "pass": "PASS: the order follows from the list, the secret and drand's signature",
    "weaker": "PASS, BUT WEAKER: the order follows from the proof, which does not show that it was fair",
    "incomplete": "INCOMPLETE: the proof has no secret yet; download it again after the draw",
    "not_listed": "FAIL: this entry is not on the list",
    "fail": "FAIL: these files do not prove the draw",
}

app = typer.Typer(help="Check a draw from its published files.", no_args_is_help=True)


@app.command("verify")
def verify(
    proof_file: Annotated[Path, typer.Argument(metavar="PROOF", help="From /v1/events/EVENT/draw.")],
    list_file: Annotated[Path, typer.Argument(metavar="LIST", help="From /v1/events/EVENT/draw/entries.")],
    entry: Annotated[
        str | None,
        typer.Option(metavar="ID", help="Show the place of an entry (also as 7KQ4-9XWD) or a registration."),
    ] = None,
    test_beacon_key: Annotated[
        str | None, typer.Option(metavar="HEX", help="Trust this public key in place of drand's.")
    ] = None,
    as_json: Json = False,
) -> None:
    """Repeat a draw offline, and verify the beacon's signature.

    Exit code 0 if it passes, also with a weaker proof; 1 if it fails, if it is not drawn yet, or if the entry
    is not on the list; 2 if a file is unusable.
    """
    from veltrix.cli.common.failures import Failure
    from veltrix.cli.common.output import print_json
    from veltrix.domain.draw_protocol import QUICKNET
    from veltrix.ops import draw_verification as draws

    try:
        proof, (entries, file_hash) = draws.read_proof(proof_file), draws.read_list(list_file)
        matches = [] if entry is None else draws.find_entries(entry, entries)
    except draws.UnusableInput as error:
        remedy = "give the proof first and the list second, as the page “Check the draw” offers them"
        raise Failure(str(error), remedy, ExitCode.USAGE) from None
    result = draws.verify(proof, entries, test_beacon_key or QUICKNET.public_key)
    places = {match: result.order.index(match) + 1 if result.order else None for match in matches}
    verdict = _verdict(result, is_missing=entry is not None and not matches)
    if as_json:
        findings = {"passed": result.passed, "failures": result.failures, "weaknesses": result.weaknesses}
        print_json(
            {"verdict": verdict, **findings, "seed": result.seed, "places": places, "file_hash": file_hash}
        )
    else:
        _print(proof, result, places, verdict, file_hash)
    raise typer.Exit(ExitCode.OK if verdict in ("pass", "weaker") else ExitCode.NEGATIVE)


def _verdict(result: Verification, *, is_missing: bool) -> str:
    if result.failures:
        return "fail"
    if is_missing:
        return "not_listed"
    if result.seed is None:
        return "incomplete"
    return "weaker" if result.weaknesses else "pass"


def _print(
    proof: DrawProof, result: Verification, places: dict[str, int | None], verdict: str, file_hash: str
) -> None:
    from veltrix.cli.common.output import print_text
    from veltrix.domain.draw_protocol import short_entry

    passed = {
        "commitment": f"the secret matches {proof.commitment}",
        "list": f"{proof.entries:,} entries, sorted and distinct, with the hash {proof.list_hash}",
        "round": f"the list was fixed at {proof.closed_at}"
        + ("" if proof.round is None else f", so round {proof.round} decides"),
        "signature": f"the beacon signed round {proof.round}",
    }
    for check in result.passed:
        print_text(f"ok      {check}: {passed[check]}")
        if check == "list" and file_hash != proof.list_hash:
            print_text(f"NOTE    saving has changed the file's form, so its own hash is {file_hash}")
    for check, reason in result.failures.items():
        print_text(f"FAILED  {check}: {reason}")
    for weakness in result.weaknesses:
        print_text(f"WEAKER  {_WEAKNESSES[weakness].format(late_s=result.late_ms // 1000)}")
    for entry, place in places.items():
        standing = "is in the file" if place is None else f"has place {place:,} of {proof.entries:,}"
        print_text(f"Entry {short_entry(entry)} ({entry}) {standing}")
    if verdict == "pass":
        print_text("Files cannot show when they appeared: compare both hashes with those you saw earlier.")
    print_text(f"VERDICT {_VERDICTS[verdict]}")
