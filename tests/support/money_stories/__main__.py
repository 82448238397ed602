"""`make stories`: runs random payment scenarios (stories), and prints each violated invariant (law) with a
minimized example.
"""

import argparse
import sys
import time
from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from concurrent.futures import ProcessPoolExecutor
from contextlib import ExitStack
from functools import partial

from tests.support.money_stories.in_process import Fault, run_in_process
from tests.support.money_stories.laws import Law
from tests.support.money_stories.shrinking import shrink
from tests.support.money_stories.steps import Step
from tests.support.money_stories.story import ACTIONS, FIRST_GALA_SEED, Story, play

SEEDS_SHOWN = 8
ViolationKind = tuple[Law, str]
"""A broken law and its symptom. Failed stories are grouped by this pair."""


def play_seed(seed: int, steps: Sequence[Step] | None = None, fault: Fault | None = None) -> Story:
    try:
        return run_in_process(seed, lambda transport: play(transport, seed, steps), fault)
    except Exception as error:
        error.add_note(f"in the story of seed {seed}")
        raise


def timed_play(seed: int, fault: Fault | None) -> tuple[Story, float]:
    started_s = time.process_time()
    return play_seed(seed, fault=fault), time.process_time() - started_s


def shrunk(story: Story, kind: ViolationKind, fault: Fault | None) -> Story:
    """Minimize a story while it still has this kind of violation."""
    return shrink(story, kind, lambda steps: play_seed(story.seed, steps, fault))


def action_table(stories: Sequence[Story]) -> Iterable[str]:
    played = Counter(step.action for story in stories for step in story.steps)
    responses = sum((story.responses for story in stories), Counter())
    yield f"{'step':<22}{'played':>7}  refusals"
    for name in ACTIONS:
        refusals = [
            f"{count} {result}"
            for (action, result), count in responses.most_common()
            if action == name and result != "accepted"
        ]
        yield f"{name:<22}{played[name]:>7}  {', '.join(refusals)}"


def law_table(failures: dict[ViolationKind, list[Story]]) -> Iterable[str]:
    yield f"{'law':<72}{'broken':>7}  seeds"
    for law in Law:
        symptoms = {symptom: stories for (broken, symptom), stories in failures.items() if broken is law}
        yield f"{law:<72}{len({story.seed for stories in symptoms.values() for story in stories}):>7}"
        for symptom, stories in symptoms.items():
            seeds = " ".join(str(story.seed) for story in stories[:SEEDS_SHOWN])
            yield f"    {symptom:<68}{len(stories):>7}  {seeds}"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, help="the first seed; without --count, the only one")
    parser.add_argument("--count", type=int, help="how many stories (default: 200)")
    parser.add_argument("--jobs", type=int, default=1, help="how many processes")
    parser.add_argument("--fault", type=Fault, choices=list(Fault), help="what goes wrong throughout")
    parser.add_argument("--no-shrink", action="store_true", help="print the examples as they were played")
    options = parser.parse_args()
    # By default, skip the lower seeds, whose stories use fewer product features.
    first = FIRST_GALA_SEED if options.seed is None else options.seed
    count = options.count or (200 if options.seed is None else 1)
    with ExitStack() as stack:
        run_all = (
            stack.enter_context(ProcessPoolExecutor(options.jobs)).map
            if min(options.jobs, count) > 1
            else map
        )
        stories, seconds = zip(
            *run_all(partial(timed_play, fault=options.fault), range(first, first + count)), strict=True
        )
        failures = defaultdict[ViolationKind, list[Story]](list)
        for story in sorted(stories, key=lambda story: len(story.steps)):
            for kind in dict.fromkeys(violation.kind for violation in story.violations):
                failures[kind].append(story)
        steps = sum(len(story.steps) for story in stories)
        failed = sum(bool(story.violations) for story in stories)
        summary = f"{count} stories, {steps} steps, {failed} failed; {sum(seconds) / count:.2f} s of CPU each"
        report = [stories[0]] if count == 1 else [*action_table(stories), "", *law_table(failures)]
        sys.stdout.write("\n".join(map(str, [*report, "", summary, ""])))
        sys.stdout.flush()
        examples = [shortest for shortest, *_ in failures.values()]
        if not options.no_shrink:
            examples = run_all(partial(shrunk, fault=options.fault), examples, failures)
        sys.stdout.writelines(f"\n{text}\n" for text in dict.fromkeys(map(str, examples)))
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
