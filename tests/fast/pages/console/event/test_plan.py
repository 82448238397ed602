"""Tests of the console's capacity planning page ("Will it hold?"), which predicts waiting times for a sale.

Predictions need a calibration, a stored measurement of the server; the tests save a fixed one. The query
parameter `arrival` is either the seconds over which people arrive, or an earlier event whose pattern is
reused.
"""

import re
from dataclasses import replace

import pytest

from tests.support.console.browsing import running_console
from tests.support.console.calibrator import BlockingCalibrator
from tests.support.messaging.accounts import mail_account_harness
from tests.support.planning import CALIBRATION, SETUP
from tests.support.platform import order_body
from veltrix.features.planning.inputs import DrawState, Recovery, Situation, Tls
from veltrix.features.planning.prediction import predict
from veltrix.features.planning.results import ChangeKind, Resource, TroubleKind
from veltrix.features.planning.schemas import Estimate, MeasurementStatus, PlanOut, prediction_out
from veltrix.features.planning.store import save_calibration
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.texts import CONSOLE_LANGUAGES, texts
from veltrix.pages.console.event.plan_view import PredictionPresenter
from veltrix.ports.members import Role

pytestmark = pytest.mark.extended

LARGE_EVENT = {"pools": [{"key": "main", "capacity": 2_000}]}


async def test_prediction_reflects_mail_rate_and_connection_limit(tmp_path):
    """The 36 minutes result from 1,000 mails at 30 a minute. 600 people exceed the 400 connections."""
    async with mail_account_harness(tmp_path) as harness:
        platform = harness.platform
        browser = await harness.sign_in()
        await save_calibration(
            platform.documents, replace(CALIBRATION, setup=replace(SETUP, connections=400))
        )
        await harness.save(sending_limits={"per_minute": 30})
        text = await browser.open(
            f"/console/events/{await platform.open_event(**LARGE_EVENT)}/plan?people=1000"
        )
        assert "up to 36 minutes for their e-mail. 600 people may get a waiting page" in text
        assert "Yes, everyone" not in text


def test_page_explains_when_idle_processes_already_exceed_the_memory():
    setup = replace(SETUP, memory_bytes=2**20)
    prediction = prediction_out(predict(Situation(people=9, seats=9), CALIBRATION, setup), "", setup)
    plan = PlanOut(
        people=9, seats=9, draw=DrawState.POSSIBLE, measurement=MeasurementStatus.DONE, prediction=prediction
    )
    assert (
        "even without visitors"
        in PredictionPresenter(Formatter("en", now_ms=0)).view(prediction, plan).detail
    )


async def test_page_shows_verdict_chart_and_suggestions_for_the_operator():
    """Without a queue, the page shows neither a chart nor suggestions."""
    async with running_console() as (platform, _, sign_in):
        await save_calibration(platform.documents, replace(CALIBRATION, setup=replace(SETUP, tls=Tls.RSA)))
        event = await platform.open_event(**LARGE_EVENT)
        ada = await sign_in()
        path = f"/console/events/{event}/plan"
        assert f'href="{path}"' in await ada.open(f"/console/events/{event}")
        text = await ada.open(f"{path}?people=100,000")
        assert re.search(r"Yes, everyone has an answer within \d+ seconds of arriving, including", text)
        assert re.search(r'aria-label="Up to 100,000 people wait at the same time, and nobody after \d', text)
        for expected in "Sold out after", "operator", "faster certificate", "wait about 3 seconds longer":
            assert expected in text
        assert "No cache" in text and "RSA" in text
        low_load_page = await ada.open(f"{path}?people=100&arrival=300")
        assert "There are tickets for everyone." in low_load_page
        assert "People waiting" not in low_load_page and "operator" not in low_load_page


@pytest.mark.parametrize("language", CONSOLE_LANGUAGES)
async def test_page_reports_overload_and_cluster_failover_time(language):
    async with running_console() as (platform, _, sign_in):
        setup = replace(SETUP, is_cluster=True, memory_bytes=2**29)
        await save_calibration(
            platform.documents, replace(CALIBRATION, setup=setup, recovery=Recovery(node_s=24.5))
        )
        event = await platform.open_event(**LARGE_EVENT)
        ada = await sign_in()
        text = await ada.open(f"/console/events/{event}/plan?people=500000&lang={language}")
        words = texts(language, "console")["plan"]
        assert words["no"].partition("{")[0] in text and words["effects"]["memory"] in text
        assert words["duration"]["seconds"].format(count=25) in text


async def test_only_own_events_are_offered_and_invalid_input_is_shown_with_error():
    async with running_console() as (platform, _, sign_in):
        await save_calibration(platform.documents, CALIBRATION)
        earlier = await platform.open_event(slug="earlier")
        event = await platform.open_event(starts_at="2041-05-01T19:00", ends_at="2041-05-01T22:00")
        organizer, platform.organizer = (
            platform.organizer,
            platform.client(await platform.new_key("write", organizer="b")),
        )
        foreign_event = await platform.open_event()
        await platform.register(foreign_event, order_body("Bo"))
        platform.organizer, ada, path = organizer, await sign_in(), f"/console/events/{event}/plan"
        text = await ada.open(path)
        assert f'value="{earlier}"' in text and foreign_event not in text
        for arrival in earlier, foreign_event, "99999999":
            assert "an event that has registrations" in await ada.open(f"{path}?arrival={arrival}")
        for people in "many", "0", "1.5", "10000001":
            text = await ada.open(f"{path}?people={people}")
            assert "from 1 to 10,000,000" in text and f'value="{people}"' in text
        await platform.register(earlier, order_body("Ada"))
        assert "Yes, everyone" in await ada.open(f"{path}?arrival={earlier}")


async def test_members_who_may_write_start_the_measurement():
    calibrator = BlockingCalibrator()
    async with running_console(calibrator=calibrator) as (platform, _, sign_in):
        path = f"/console/events/{await platform.open_event()}/plan"
        ada, viewer = await sign_in(), await sign_in(role=Role.VIEWER)
        text = await viewer.open(path)
        assert "An owner or manager" in text and "Measure now" not in text
        assert "Measure now" in await ada.open(path)
        text = await ada.send({})
        assert "Measuring this server" in text and "data-refresh" in text
        await calibrator.finish(platform.documents)
        text = await ada.open(path)
        assert "Yes, everyone" in text and "data-refresh" not in text


async def test_page_names_cli_command_when_it_cannot_measure():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        ada = await sign_in()
        text = await ada.open(f"/console/events/{event}/plan")
        assert "veltrix plan" in text and "Measure now" not in text


@pytest.mark.parametrize(
    ("low", "high", "expected"),
    [
        (0, 0.5, "at most 1 second"),
        (99.6, 119.2, "99 to 120 seconds"),
        (250, 310, "4 to 6 minutes"),
        (15_000, 20_000, "4 to 6 hours"),
    ],
)
def test_ranges_are_rounded_outwards(low, high, expected):
    """A displayed range must not promise more than the model does."""
    assert PredictionPresenter(Formatter("en", now_ms=0)).span(Estimate(low, low, high)) == expected


def test_every_change_resource_and_trouble_kind_has_a_text():
    words = texts("en", "console")["plan"]
    for name, kinds in ("changes", ChangeKind), ("resources", Resource), ("trouble", TroubleKind):
        assert set(words[name]) == set(kinds)
