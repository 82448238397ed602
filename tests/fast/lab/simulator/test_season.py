"""Plays short seasons, and shows that the law "nothing stays owed" can fail."""

import pytest

from tests.support.money_stories.mutants import planted
from tests.support.season import ticket_steps
from tests.support.season.law import Work
from tests.support.season.mutants import COURSE, MUTANTS
from tests.support.season.play import play
from tests.support.season.programme import EVENT_HOUR, SHORT_SEASON, Entry, publish, studio
from tests.support.season.timekeeper import DAY_S, time_of

pytestmark = pytest.mark.extended

NO_FAULTS = {None: 1}


def test_a_short_season_does_every_kind_of_work_under_faults_and_keeps_all_laws():
    report = play(2, SHORT_SEASON)
    assert not report.violations, str(report)
    assert all(figures.done for figures in report.figures.values()), str(report)
    assert report.figures[Work.REFUND].explained
    assert 0 < report.journeys_with_error < report.journeys


def test_a_studio_sells_its_passes_again_after_the_summer_break():
    report = play(1, [Entry("school", studio, 0, 7)])
    assert not report.violations, str(report)
    assert (report.steps["begin_term"], report.steps["buy_pass"]) == (1, 4)


def test_a_seed_repeats_its_history():
    assert play(1, [COURSE], tracing=True) == play(1, [COURSE], tracing=True)


def test_the_laws_see_a_log_that_exceeds_one_read(monkeypatch):
    monkeypatch.setattr("veltrix.domain.limits.READ_BATCH_MAX_BYTES", 10_000)
    assert not play(1, [COURSE], NO_FAULTS).violations


def test_work_is_done_on_time_while_the_time_around_it_is_skipped():
    """Nothing waits for these mails, whose times are stored in a notice, a hold, a job and an event."""
    due_s, arrived_s = {}, {}

    async def leave_alone(sale, day):
        season = sale.season
        await publish(sale, day)
        await ticket_steps.buy(sale)
        await ticket_steps.register(sale, season.begin_journey())
        message = {"texts": {"en": {"subject": "Soon", "text": "Hello"}}}
        message["send"] = {"when": "before_start", "hours": 30}
        await sale.organizer.post(f"{sale.event.path}/messages", message)
        due_s["Please pay"] = season.now_s() + 300
        due_s["Reservation expired"] = season.now_s() + ticket_steps.HOLD_S
        due_s["Soon"], due_s["Reminder"] = time_of(day, EVENT_HOUR - 30), time_of(day, EVENT_HOUR - 24)
        await season.timekeeper.sleep_until(30 * DAY_S)
        for inbox in season.installation.channel.inboxes.values():
            arrived_s.update({mail.subject.partition(":")[0]: mail.at_s for mail in inbox.values()})

    report = play(1, [Entry("venue", leave_alone, 0, 2)], NO_FAULTS)
    assert not report.violations
    assert {subject: arrived_s.get(subject) for subject in due_s} == pytest.approx(due_s, abs=10), arrived_s
    assert report.played_hours < 1


def test_each_kind_of_work_has_a_planted_bug_that_fits_the_source():
    assert {mutant.work for mutant in MUTANTS} == set(Work)
    for mutant in MUTANTS:
        with planted(mutant.patch):  # raises for a patch whose line has changed
            pass


@pytest.mark.alike(every=4)
@pytest.mark.parametrize("mutant", MUTANTS, ids=lambda mutant: mutant.name)
def test_a_planted_bug_leaves_its_work_owed(mutant):
    with planted(mutant.patch):
        report = play(1, [mutant.sale], NO_FAULTS)
    assert any(f"{mutant.work} stays owed" in violation for violation in report.violations), str(report)


@pytest.mark.alike
@pytest.mark.parametrize("sale", dict.fromkeys(mutant.sale for mutant in MUTANTS))
def test_the_sales_of_the_planted_bugs_pass_without_them(sale):
    assert not play(1, [sale], NO_FAULTS).violations
