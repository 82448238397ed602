"""`veltrix draw`: verifies a draw by recomputing it from its published files.

The ranking of the entries follows from the list of entries, a secret whose hash (the commitment) was
published in advance, and one round of drand, a public randomness beacon. An entry's `place` is its rank. A
weakness means that the result is reproducible, but that the files cannot rule out manipulation.
"""

from __future__ import annotations

from collections import Counter
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Final

import typer

from veltrix.cli.common.exit_codes import ExitCode
from veltrix.cli.common.options import Json

if TYPE_CHECKING:
    from veltrix.features.events.draw_proof import DrawProof
    from veltrix.ops.draw_verification import Verification

_WEAKNESSES: Final = {
    "no_beacon": "no beacon was used, so the operator could have known and steered the result",
    "given_up": "the organizer gave up the beacon, so the operator could have chosen between two results",
    "test_beacon": "the beacon was not drand, so whoever has its key could have known the result",
    "late": "the list or its round was fixed {late_s:,} s later than announced, so the operator could have "
    "waited for a better round",
    "published_late": "the list was published after its round, so the operator could have fitted it to that",
    "intervened_early": "the organizer removed or changed entries before closing, which may have changed "
    "who won",
    "winner_withdrawn": "entries that would have won were withdrawn after closing, which anybody with their "
    "links could do; their seats went to the waitlist",
    "intervened": "the organizer removed entries after closing, which may have changed who won",
    "no_results": "the winners were not checked: give the results as a third file",
}
_VERDICTS: Final = {
    "pass": "PASS: {proved} from the list, the secret and drand's signature",
    "weaker": "PASS, BUT WEAKER: {proved} from the proof, which does not show that it was fair",
    "incomplete": "INCOMPLETE: the proof has no secret yet; download it again after the draw",
    "not_listed": "FAIL: this entry is not on the list",
    "fail": "FAIL: these files do not prove the draw",
}

app = typer.Typer(help="Check a draw from its published files.", no_args_is_help=True)


@app.command("verify")
def verify(
    proof_file: Annotated[Path, typer.Argument(metavar="PROOF", help="From /v1/events/EVENT/draw.")],
    list_file: Annotated[Path, typer.Argument(metavar="LIST", help="From /v1/events/EVENT/draw/entries.")],
    results_file: Annotated[
        Path | None, typer.Argument(metavar="[RESULTS]", help="From /v1/events/EVENT/draw/results.")
    ] = None,
    entry: Annotated[
        str | None,
        typer.Option(metavar="ID", help="Show the place of an entry (also as 7KQ4-9XWD) or a registration."),
    ] = None,
    test_beacon_key: Annotated[
        str | None, typer.Option(metavar="HEX", help="Trust this public key in place of drand's.")
    ] = None,
    as_json: Json = False,
) -> None:
    """Recompute a draw's winners offline, and verify the beacon.

    Exit code 0 if it passes, also with a weaker proof; 1 if it fails, if it is not drawn yet, or if the entry
    is not on the list; 2 if a file is unusable.
    """
    from veltrix.cli.common.failures import Failure
    from veltrix.cli.common.output import print_json
    from veltrix.domain.draws.protocol import QUICKNET
    from veltrix.ops import draw_verification as draws

    try:
        proof, (lines, file_hash) = draws.read_proof(proof_file), draws.read_list(list_file)
        results = None if results_file is None else draws.read_results(results_file)
        matches = [] if entry is None else draws.find_entries(entry, lines)
    except draws.UnusableInput as error:
        remedy = "give the proof, the list and the results in this order, from the page “Check the draw”"
        raise Failure(str(error), remedy, ExitCode.USAGE) from None
    result = draws.verify(proof, lines, test_beacon_key or QUICKNET.public_key, results)
    ranks = {match: result.order.index(match) + 1 if result.order else None for match in matches}
    verdict = _verdict(result, is_missing=entry is not None and not matches)
    if as_json:
        findings: dict[str, object] = {
            "passed": result.passed,
            "failures": result.failures,
            "weaknesses": result.weaknesses,
            "seats": result.seats,
            "outside": result.seats_outside_draw,
            "removals": proof.removals,
            "counts": Counter(outcome.value for outcome in result.outcomes.values()),
            "outcomes": {match: result.outcomes.get(match) for match in matches},
        }
        print_json(
            {"verdict": verdict, **findings, "seed": result.seed, "places": ranks, "file_hash": file_hash}
        )
    else:
        _print_report(proof, result, ranks, verdict, file_hash)
    raise typer.Exit(ExitCode.OK if verdict in ("pass", "weaker") else ExitCode.NEGATIVE)


def _verdict(result: Verification, *, is_missing: bool) -> str:
    if result.failures:
        return "fail"
    if is_missing:
        return "not_listed"
    if result.seed is None:
        return "incomplete"
    return "weaker" if result.weaknesses else "pass"


def _print_report(
    proof: DrawProof, result: Verification, ranks: dict[str, int | None], verdict: str, file_hash: str
) -> None:
    from veltrix.cli.common.output import print_text
    from veltrix.domain.draws.protocol import EntryOutcome, short_entry

    counts = Counter(result.outcomes.values())
    round_message = f"the list was fixed at {proof.closed_at}"
    if proof.published_at is not None:
        round_message += f" and public by {proof.published_at}"
    if proof.round is not None:
        round_message += f"; round {proof.round} decides"
    success_messages = {
        "commitment": f"the secret matches {proof.commitment}",
        "list": f"{proof.entries:,} entries, sorted and distinct, with the hash {proof.list_hash}",
        "round": round_message,
        "signature": f"the beacon signed round {proof.round}",
        "winners": f"{counts[EntryOutcome.WON]:,} won, and {counts[EntryOutcome.WAITLISTED]:,} had to wait",
    }
    for check in result.passed:
        print_text(f"ok      {check}: {success_messages[check]}")
        if check == "list" and file_hash != proof.list_hash:
            print_text(f"NOTE    saving has changed the file's form, so its own hash is {file_hash}")
    for check, reason in result.failures.items():
        print_text(f"FAILED  {check}: {reason}")
    for weakness in result.weaknesses:
        print_text(f"WEAKER  {_WEAKNESSES[weakness].format(late_s=result.late_ms // 1000)}")
    for pool, (seats, seats_outside_draw) in enumerate(
        zip(result.seats, result.seats_outside_draw, strict=True), 1
    ):
        print_text(f"Seats of pool {pool}: {seats:,} in the draw, {seats_outside_draw:,} given outside it.")
    removals = [f"{count:,} {name.replace('_', ' ')}" for name, count in (proof.removals or {}).items()]
    print_text(f"Before closing: {', '.join(removals) or 'this protocol does not publish removed entries'}.")
    if result.outcomes:
        print_text(
            f"After closing, entrants withdrew {counts[EntryOutcome.WITHDRAWN]:,} of the entries, and the "
            f"organizer cancelled {counts[EntryOutcome.CANCELLED]:,} "
            f"and erased {counts[EntryOutcome.ERASED]:,}."
        )
    for entry, rank in ranks.items():
        result_text = "is in the file" if rank is None else f"has place {rank:,} of {proof.entries:,}"
        if outcome := result.outcomes.get(entry):
            result_text += f": {outcome.replace('_', ' ')}"
        print_text(f"Entry {short_entry(entry)} ({entry}) {result_text}")
    if verdict == "pass":
        print_text("Files cannot show when they appeared: compare both hashes with those you saw earlier.")
    proved = "the winners follow" if "winners" in result.passed else "the order follows"
    print_text(f"VERDICT {_VERDICTS[verdict].format(proved=proved)}")
