"""Tests that the passes of a series follow its dates although the work on the series is interrupted."""

import asyncio

from tests.support.clock import wall_clock
from tests.support.invoices.business import TAXED_EVENT
from tests.support.platform import running_platform
from tests.support.series.priced_dates import TIMES
from tests.support.series.series import create_weekly_series
from veltrix.features.series.passes.sync import PassSaleSync


async def test_the_sync_of_passes_survives_a_stop_before_its_job(monkeypatch):
    """The sale pauses when the only published date begins. No fact says so, and no reaction can help."""
    async with running_platform() as platform:
        first = await platform.open_event(**TIMES, **TAXED_EVENT)
        series = await create_weekly_series(platform, event=first, open=False)
        offer = {"visits": 2, "months": 12, "price": {"amount_minor": 11900}}
        (await platform.organizer.post(f"/v1/series/{series}/cards", json=offer)).raise_for_status()
        await asyncio.sleep(60)
        store = platform.service.features.series.generator.store
        sale = f"/v1/events/{(await store.find('acme', series)).value.pass_event}"
        assert (await platform.organizer.get(sale)).json()["status"] == "open"

        with monkeypatch.context() as patch:
            patch.setattr(PassSaleSync, "sync_if_changed", lambda *_: asyncio.Event().wait())
            wall_clock.move_to("2031-03-18T19:30")
            await asyncio.sleep(90)
            await platform.service.stop()
        await platform.start_registration()
        await asyncio.sleep(90)
        assert (await platform.organizer.get(sale)).json()["status"] == "closed"
