"""Minimizes a failing random payment scenario (story) to the steps that reproduce the failure."""

from collections.abc import Callable, Sequence

from tests.support.money_stories.laws import Law
from tests.support.money_stories.steps import Step
from tests.support.money_stories.story import Story


def shrink(story: Story, kind: tuple[Law, str], replay: Callable[[Sequence[Step]], Story]) -> Story:
    """Return a shorter story that still violates the same invariant with the same symptom (`kind`).

    Steps are removed one at a time, the last first. This repeats until nothing changes, because removing one
    step may make others unnecessary.
    """
    length = None
    while length != len(story.steps):
        length = position = len(story.steps)
        while (position := min(position, len(story.steps)) - 1) >= 0:
            shorter = replay(story.steps[:position] + story.steps[position + 1 :])
            if any(violation.kind == kind for violation in shorter.violations):
                story = shorter
    return story
