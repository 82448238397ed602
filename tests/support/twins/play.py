"""Plays one money story on both installations of a twin."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractAsyncContextManager, nullcontext
from dataclasses import dataclass
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

from tests.support.engines import scratch
from tests.support.money_stories.steps import Action, Chooser, Step
from tests.support.money_stories.story import ACTIONS, Story, play_step, random_steps, setup_of
from tests.support.released.stored import Difference
from tests.support.twins.comparison import differences, unexplained
from tests.support.twins.environment import twin_environment
from tests.support.twins.installation import Installation
from tests.support.twins.outputs import Outputs
from tests.support.twins.reading import read_cached, read_everything, subscribe
from tests.support.twins.table import Twin
from tests.support.twins.vat_steps import VAT_CHANGES, include_food

Storage = Callable[[Path], AbstractAsyncContextManager]
"""Replaces the SQLite databases of the installation in a directory."""
_ACTIONS = ACTIONS | {action.__name__: action for action in (include_food, *VAT_CHANGES)}
_LINE_MAX = 400


@dataclass
class Result:
    """`story` has the laws that either installation broke, and `differences` include the allowed ones."""

    twin: Twin
    story: Story
    outputs: Outputs
    differences: list[Difference]

    def failure(self, shown: int = 20) -> str:
        """Describe what is wrong; empty if nothing is."""
        found = unexplained(self.differences, self.twin.may_differ)
        if not found and not self.story.violations:
            return ""
        lines = [f"  ≠ {difference}"[:_LINE_MAX] for difference in found[:shown]]
        return "\n".join([str(self.story), *lines, f"  {len(found)} differences"])


def play_twin(twin: Twin, seed: int, storage: Storage = nullcontext) -> Result:
    story, first = _run(twin.first, seed, None, storage)
    replay, second = _run(twin.second, seed, story.steps, storage)
    story.violations += replay.violations
    return Result(twin, story, first, list(differences(first, second, twin.mask)))


def _run(
    kind: type[Installation], seed: int, steps: Sequence[Step] | None, storage: Storage
) -> tuple[Story, Outputs]:
    async def run(directory: Path) -> tuple[Story, Outputs]:
        installation = kind(loop, directory, seed)
        async with storage(directory), installation.running():
            return await _play(installation, seed, steps), installation.outputs

    with TemporaryDirectory(dir=scratch()) as directory, twin_environment(seed) as loop:
        return loop.run_until_complete(run(Path(directory)))


async def _play(installation: Installation, seed: int, steps: Sequence[Step] | None) -> Story:
    story = Story(seed, installation.adapted(setup_of(seed)))
    player = installation.player_type(installation, story.setup, seed)
    story.lines = player.narration
    await subscribe(installation)
    await player.set_up()
    await installation.after_set_up(player)
    violations = []
    for drawn, choose in _random_steps(story) if steps is None else _replayed(steps):
        if not (action := installation.step_for(drawn)):
            continue
        await installation.before_step(player, len(story.steps) + 1)
        number, recorded = len(story.steps) + 1, len(installation.outputs)
        installation.outputs.stage = f"step {number}"
        await play_step(player, story, action, choose)
        violations = violations or story.violations
        if len(story.steps) < number:  # it was not possible, so the second installation does not try it
            del installation.outputs[recorded:]
        else:
            await read_cached(player)
    story.violations = violations
    installation.outputs.stage = "end"
    await installation.after_story(player)
    await read_everything(installation, player)
    errors = installation.new_errors()
    assert not errors, errors
    return story


def _random_steps(story: Story) -> Iterator[tuple[Action, Chooser]]:
    """Yield the steps of the money story, with each kind of VAT change at a random place."""
    random = Random(f"twin {story.seed}")
    changes = dict(zip(random.sample(range(2, 10), len(VAT_CHANGES)), VAT_CHANGES, strict=True))
    if random.random() < 0.5:
        yield include_food, Chooser(random)
    for attempt in random_steps(Random(f"steps {story.seed}"), story):
        yield attempt
        while change := changes.pop(len(story.steps), None):
            yield change, Chooser(random)


def _replayed(steps: Sequence[Step]) -> Iterator[tuple[Action, Chooser]]:
    return ((_ACTIONS[step.action], Chooser(iter(step.choices))) for step in steps)
