"""How an event came about makes no difference. `tests/support/matrix/origins.py` has the axis."""

import pytest

from tests.support.console.browsing import running_console
from tests.support.matrix.origins import PLAIN, SAMPLES, Origins, origins_of
from tests.support.memberships.buying import create_club

pytestmark = pytest.mark.extended


@pytest.mark.parametrize("sample", SAMPLES)
async def test_every_origin_leads_to_the_same_settings(sample):
    async with running_console() as (platform, _, sign_in):
        await create_club(platform)
        origins = Origins(platform, await sign_in(), sample)
        created, plain = [
            await origins.settings_of(await origins.create(body)) for body in (origins.body, PLAIN)
        ]
        assert created != plain
        assert await origins.settings_of(await origins.removed()) == plain
        for origin in origins_of(sample):
            assert await origins.settings_of(await getattr(origins, origin)()) == created, origin
