"""Runs a story: a scenario of orders, payments and refunds whose steps are generated from a seed or replayed.

The invariants in `laws.py` are checked after each step.

Steps are drawn at random according to `WEIGHTS`. To reach rare situations, some seeds override these weights
with a further table: for example, the seeds in `BOOKS_SEEDS` (31, 38, 45, …) use `BOOKS_WEIGHTS`.
"""

from __future__ import annotations

import sys
import traceback
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from random import Random

from tests.support.money_stories import (
    admission_steps,
    box_office_steps,
    course_steps,
    gala_steps,
    laws,
    money_steps,
    previews,
    provider_steps,
    ticket_steps,
    venue_steps,
)
from tests.support.money_stories.figures import figures_equal_the_count
from tests.support.money_stories.in_process import InProcessTransport
from tests.support.money_stories.laws import Law, Violation
from tests.support.money_stories.player import (
    ADMISSIONS,
    REFUND_PERCENT,
    VENUE_FEATURES,
    Player,
    ServerError,
    Setup,
)
from tests.support.money_stories.snapshot import UnreadableError
from tests.support.money_stories.steps import Action, Chooser, Step, StepNotPossible
from tests.support.money_stories.transport import Transport
from veltrix.domain.values import replace

WEIGHTS: dict[Action, float] = {
    ticket_steps.order: 4,
    ticket_steps.add_meal: 2,
    ticket_steps.add_ticket: 0.5,
    ticket_steps.change_ticket: 2.5,
    ticket_steps.cancel: 5,
    ticket_steps.cancel_parking: 5,
    ticket_steps.cancel_event: 1,
    ticket_steps.transfer: 4,
    ticket_steps.rebook: 7,
    ticket_steps.book_visit: 10,
    ticket_steps.withdraw: 1.5,
    ticket_steps.change_address: 0.3,
    ticket_steps.correct_address: 0.7,
    ticket_steps.correct_former_address: 1.5,
    ticket_steps.stranger_cancels: 1,
    money_steps.pay_online: 10,
    money_steps.pay_open_page: 4,
    money_steps.buy_parking: 6,
    money_steps.refund_card: 1,
    money_steps.fail_refund: 8,
    money_steps.handle_failed_refund: 5,
    money_steps.pay_by_bank: 8,
    money_steps.answer_question: 8,  # the organizer assigns an unmatched bank transfer
    money_steps.enter_account: 2,
    money_steps.make_refund_file: 8,
    money_steps.finish_refund_file: 5,
    money_steps.pay_at_door: 1.5,
    money_steps.record_payment: 4,
    money_steps.undo_mistake: 1,
    money_steps.refund_by_hand: 1.5,
    money_steps.decide: 5,  # the organizer decides whether to keep a cancellation fee
    money_steps.refund_percent: 1,
    money_steps.claim_refund: 3,
    money_steps.ask_for_invoice: 2,
    money_steps.wait: 0.7,
    money_steps.end_month: 2,
    money_steps.close_months: 3,
}
"""The relative frequency of each step, among those that are currently possible."""
PROVIDER_WEIGHTS: dict[Action, float] = {
    provider_steps.empty_balance: 60,
    provider_steps.top_up: 8,
    provider_steps.refund_in_dashboard: 8,
}
PROVIDER_EVERY = 5
"""Every nth story is about refunds, and also draws the steps at the provider."""
BOOKS_WEIGHTS: dict[Action, float] = {
    money_steps.pay_online: 200,
    money_steps.end_month: 8,
    provider_steps.dispute: 40,
    provider_steps.end_dispute: 20,
    provider_steps.pay_out: 10,
    provider_steps.charge_account_fee: 2,
    provider_steps.sell_in_other_shop: 2,
}
BOOKS_SEEDS = range(31, sys.maxsize, 7)
"""These stories are about the provider's books: disputes, fees and payouts."""
BOX_OFFICE_WEIGHTS: dict[Action, float] = {
    box_office_steps.sell_at_door: 30,
    box_office_steps.refund_at_door: 20,
}
BOX_OFFICE_SEEDS = range(209, sys.maxsize, 22)
"""These stories also sell and refund tickets at the door."""
INVOICE_WEIGHTS: dict[Action, float] = {
    money_steps.change_vat: 15,
    money_steps.ask_for_invoice: 10,
    money_steps.pay_online: 30,
    ticket_steps.add_meal: 25,
    ticket_steps.add_ticket: 10,
}
INVOICE_SEEDS = range(5000, sys.maxsize, 3)
"""These stories add to invoiced orders, and change VAT rates."""
IMPORT_EVERY = 27
"""Every nth story begins with an import instead of an order."""
DAYS_WEIGHTS: dict[Action, float] = {money_steps.cancel_day: 15}
DAYS_EVERY = 53
"""Every nth story is about an event with several days, and also cancels some."""
PARTIAL_REFUND_WEIGHTS: dict[Action, float] = {
    money_steps.pay_online: 200,
    ticket_steps.cancel_event: 25,
    money_steps.refund_percent: 20,
    money_steps.refund_card: 20,
}
PARTIAL_REFUNDS_EVERY = 29
"""Every nth story is about partial refunds, before and after the event is cancelled."""
ADMISSION_WEIGHTS: dict[Action, float] = {
    ticket_steps.order: 1,
    money_steps.pay_online: 40,
    admission_steps.order_party: 15,
    admission_steps.answer_application: 40,
    admission_steps.await_draw: 30,
    admission_steps.add_capacity: 15,
    admission_steps.pass_week: 12,
    admission_steps.release_overdue: 15,
    previews.return_ticket: 15,
    previews.refund_day: 12,
    previews.cancel_course: 30,
    previews.refund_everybody: 4,
}
"""Additional weights for three stories in eleven, from `FIRST_ADMISSION_SEED` on."""
FIRST_ADMISSION_SEED = 32
LATE_PAYER_WEIGHTS: dict[Action, float] = {
    money_steps.pay_online: 2,
    admission_steps.order_party: 60,
    admission_steps.pass_week: 25,
    admission_steps.release_overdue: 60,
}
VENUE_WEIGHTS: dict[Action, float] = {
    venue_steps.change_seat: 5,
    venue_steps.change_entry_time: 5,
    venue_steps.book_tour: 8,
    venue_steps.cancel_slot: 4,
    venue_steps.order_with_limited_code: 6,
}
FIRST_VENUE_SEED = 1000
"""The first seed whose story gets each of `VENUE_FEATURES` with a probability of one half.

The stories of lower seeds stay unchanged, because `mutants.py` depends on them.
"""
GALA_WEIGHTS: dict[Action, float] = {
    gala_steps.pay_in_full: 15,
    money_steps.refund_percent: 8,
    gala_steps.check_in: 10,
    gala_steps.cancel_order: 10,
    gala_steps.refund_unused: 5,
}
GALA_OPENING = (ticket_steps.order, money_steps.pay_online, gala_steps.pay_in_full, gala_steps.check_in)
FIRST_GALA_SEED = 2000
"""From this seed on, all stories that sell no pass have group tickets, donations and check-ins."""
LEAVER_WEIGHTS: dict[Action, float] = {
    course_steps.end_ticket: 40,
    money_steps.pay_online: 40,
    gala_steps.pay_in_full: 10,
    money_steps.ask_for_invoice: 8,
    previews.cancel_course: 3,
}
LEAVER_OPENING = (money_steps.pay_online, gala_steps.pay_in_full, course_steps.end_ticket)
LEAVER_SEEDS = range(9001, sys.maxsize, 12)
"""These stories are about a course, some of whose tickets end early."""
THEMES = {
    "holders": ("transfer", "rebook", "buy_parking", "cancel_parking", "ask_for_invoice"),
    "refunds": ("pay_online", "cancel", "fail_refund", "handle_failed_refund", "rebook", "decide"),
    "bank": ("pay_by_bank", "cancel", "make_refund_file", "enter_account", "rebook", "stranger_cancels"),
    "payers": ("pay_by_bank", "transfer", "enter_account", "cancel", "make_refund_file"),
    "months": ("end_month", "record_payment", "add_meal", "transfer", "undo_mistake"),
    "passes": ("pay_online", "book_visit", "transfer", "rebook", "withdraw", "wait"),
}
"""Groups of steps whose interaction exposes bugs. Each story favours one theme."""
THEME_FACTOR = 4
LAST_STEP = money_steps.pay_after_transfer
"""The step that ends every story in which it is possible."""
ACTIONS = {
    action.__name__: action
    for action in (
        *WEIGHTS,
        *PROVIDER_WEIGHTS,
        *DAYS_WEIGHTS,
        *ADMISSION_WEIGHTS,
        *BOOKS_WEIGHTS,
        *INVOICE_WEIGHTS,
        *BOX_OFFICE_WEIGHTS,
        *VENUE_WEIGHTS,
        *GALA_WEIGHTS,
        *LEAVER_WEIGHTS,
        ticket_steps.move_in,
        LAST_STEP,
    )
}
KINDS = ("event", "event", "series", "series", "series", "series", "course", "pass", "pass")
STEP_ATTEMPTS_MAX = 300
LATE_WORK_S = 30
"""How long to wait for late background work before reporting a violation."""
IRREPARABLE = (Law.NO_ERRORS, Law.PRIVACY)
"""The invariants whose violations late background work cannot repair."""


@dataclass
class Story:
    """The record of a story, up to the first step that violated an invariant (law).

    `responses` counts the results of each action: "accepted", or the error code.
    """

    seed: int
    setup: Setup
    steps: list[Step] = field(default_factory=list)
    lines: list[str] = field(default_factory=list)
    violations: list[Violation] = field(default_factory=list)
    responses: Counter[tuple[str, str]] = field(default_factory=Counter)

    def __str__(self) -> str:
        broken = [
            f"  ✗ {entry.law}: {entry.symptom}. {entry.detail}" for entry in dict.fromkeys(self.violations)
        ]
        return "\n".join([f"Seed {self.seed}: {self.setup}", *(f"  {line}" for line in self.lines), *broken])


def setup_of(seed: int) -> Setup:
    setup = replace(_setup_without_venue(seed), separate_invoices=seed % 2 == 1)
    random = Random(f"venue {seed}")
    if seed < FIRST_VENUE_SEED:
        return setup
    setup = replace(setup, is_gala=seed >= FIRST_GALA_SEED and setup.kind != "pass")
    possible = (name for name in VENUE_FEATURES if (name, setup.admission) != ("slots", "draw"))
    return replace(setup, venue=tuple(name for name in possible if random.random() < 0.5))


def _setup_without_venue(seed: int) -> Setup:
    random = Random(f"setup {seed}")
    kind, terms = random.choice(KINDS), random.choice(["100 % refund", "50 % refund", *REFUND_PERCENT])
    starts_soon = random.random() < (0.5 if kind == "pass" else 0.1)
    if seed % DAYS_EVERY == 0 or seed in LEAVER_SEEDS:
        return Setup("event", terms, 120, 45, has_days=True)
    if seed >= FIRST_ADMISSION_SEED and seed % 11 in (1, 4, 6):
        admission = random.choice(ADMISSIONS)
        has_days = random.random() < 0.5
        kind = "series" if admission == "open" and not has_days else "event"
        return Setup(kind, terms, 5 if has_days else 40, 5, has_days, admission)
    return Setup(kind, terms, 12 if starts_soon else 120, random.choice([14, 45, 45]))


async def play(transport: Transport, seed: int, steps: Sequence[Step] | None = None) -> Story:
    """Play the story of a seed, or these steps with its setup. Steps that are impossible are left out."""
    story = Story(seed, setup_of(seed))
    player = Player(transport, story.setup, seed)
    story.lines = player.narration
    try:
        await player.set_up()
        if steps is None:
            attempts = random_steps(Random(f"steps {seed}"), story)
        else:
            attempts = ((ACTIONS[step.action], Chooser(iter(step.choices))) for step in steps)
        for action, choose in attempts:
            await play_step(player, story, action, choose)
            if story.violations:
                return story
        unsettled_books = await _books_violations(transport) + await figures_equal_the_count(player)
        player.narrate("-- The organizer settles everything.")
        await money_steps.settle_everything(player, keep=seed % 2 == 0)
        story.violations = await _check(player)
        story.violations = story.violations or [entry async for entry in laws.sales_equal_money_kept(player)]
        if isinstance(transport, InProcessTransport):  # a cluster shows only its API
            story.violations += [
                Violation(Law.ROWS, "the stored rows differ", difference)
                for difference in await transport.row_differences()
            ]
        story.violations += unsettled_books + await _books_violations(transport)
        story.violations += await figures_equal_the_count(player)
    except UnreadableError as error:
        story.violations.append(Violation(Law.READABLE, "a key is lost", str(error)))
    except ServerError as error:
        story.violations.append(Violation(Law.NO_ERRORS, str(error).partition(":")[0], str(error)))
    except Exception as error:  # an unexpected response, or a bug in the player: other stories go on
        symptom = f"the player raises {type(error).__name__}"
        story.violations.append(Violation(Law.NO_ERRORS, symptom, traceback.format_exc()))
    return story


def random_steps(random: Random, story: Story) -> Iterator[tuple[Action, Chooser]]:
    length = random.randint(9, 15)
    themes = [name for name in THEMES if name != "passes"]
    theme = "passes" if story.setup.kind == "pass" and random.random() < 0.7 else random.choice(themes)
    at_provider = story.seed % PROVIDER_EVERY == 1
    favourites = [ACTIONS[name] for name in THEMES["refunds" if at_provider else theme]]
    weights = {
        action: weight * (THEME_FACTOR if action in favourites else random.choice([0.2, 1, 1, 2]))
        for action, weight in WEIGHTS.items()
    } | (PROVIDER_WEIGHTS if at_provider else {})
    weights |= DAYS_WEIGHTS if story.setup.has_days and not story.setup.admission else {}
    weights |= PARTIAL_REFUND_WEIGHTS if story.seed % PARTIAL_REFUNDS_EVERY == 0 else {}
    weights |= ADMISSION_WEIGHTS if story.setup.admission else {}
    weights |= LATE_PAYER_WEIGHTS if story.setup.admission and story.seed % 11 == 6 else {}
    weights |= INVOICE_WEIGHTS if story.seed in INVOICE_SEEDS else {}
    weights |= BOOKS_WEIGHTS if story.seed in BOOKS_SEEDS else {}
    weights |= (
        BOX_OFFICE_WEIGHTS if story.seed in BOX_OFFICE_SEEDS or "box office" in story.setup.venue else {}
    )
    weights |= VENUE_WEIGHTS if story.setup.venue else {}
    weights |= LEAVER_WEIGHTS if story.seed in LEAVER_SEEDS else {}
    if story.setup.is_gala:
        weights |= GALA_WEIGHTS
        for action in GALA_OPENING:
            if action is ticket_steps.order or random.random() < 0.6:
                yield action, Chooser(random)
    if story.seed % IMPORT_EVERY == 0:
        yield ticket_steps.move_in, Chooser(random)
    yield venue_steps.order_with_limited_code, Chooser(random)
    yield admission_steps.order_party if story.setup.admission else ticket_steps.order, Chooser(random)
    for action in (money_steps.ask_for_invoice, money_steps.pay_online) * (story.seed in INVOICE_SEEDS):
        yield action, Chooser(random)
    for action in LEAVER_OPENING * (story.seed in LEAVER_SEEDS):
        yield action, Chooser(random)
    for action in random.choices(list(weights), list(weights.values()), k=STEP_ATTEMPTS_MAX):
        if len(story.steps) < length:
            yield action, Chooser(random)
    yield LAST_STEP, Chooser(random)


async def play_step(player: Player, story: Story, action: Action, choose: Chooser) -> None:
    before = player.snapshot
    player.responses.clear()
    try:
        violations: Iterable[Violation] = await action(player, choose) or ()
    except StepNotPossible:
        return
    except Exception:
        story.steps.append(Step(action.__name__, tuple(choose.choices)))
        raise
    story.steps.append(Step(action.__name__, tuple(choose.choices)))
    story.responses.update({(action.__name__, result): count for result, count in player.responses.items()})
    if player.snapshot is before:  # otherwise the step has ended by observing
        await player.refresh_snapshot()
    story.violations = [*violations, *await _check(player)]
    if action in (ticket_steps.add_meal, money_steps.buy_parking) and story.setup.separate_invoices:
        story.violations += laws.settled_invoices_stay_valid(before, player.snapshot)
    story.violations += gala_steps.spared_money_stays(action.__name__, before, player.snapshot)


async def _books_violations(transport: Transport) -> list[Violation]:
    differences = await transport.books_differences() if isinstance(transport, InProcessTransport) else []
    return [Violation(Law.REPLAY, "the books differ", difference) for difference in differences]


async def _check(player: Player) -> list[Violation]:
    while True:
        await player.open_links()
        violations = [violation async for violation in laws.closed_months_are_unchanged(player)]
        violations += [violation for law in laws.STANDING_LAWS for violation in law(player)]
        is_final = any(violation.law in IRREPARABLE for violation in violations)
        if is_final or not await player.transport.has_new_activity(LATE_WORK_S if violations else 0):
            break
        await player.refresh_snapshot()
    player.sightings.clear()
    player.transfer_parties = set()
    return violations
