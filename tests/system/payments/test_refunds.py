"""What comes back for tickets that are given back: by itself, as it was promised."""

from tests.support.browser import browser
from tests.support.payments.refunds import STEPS, give_back, paid
from tests.support.payments.shop import (
    a_shop,
)
from tests.support.serving import served


async def test_amounts_stay_on_one_line(tmp_path):
    """Also beside long words on a narrow phone."""
    async with a_shop(**STEPS) as (house, provider, event), served(house) as url:
        _, link, _ = await paid(house, provider, event, "Ada", 2)
        await give_back(house, link, seat=2)
        with browser(tmp_path) as tab:
            await tab.look(width=320, dark=False, language="en")
            await tab.open(f"{url}/r/{link}?all=1")
            lines = """[...document.querySelectorAll(".sums dd")].map((each) => {
              const range = document.createRange();
              range.selectNodeContents(each);
              return range.getClientRects().length;
            })"""
            found = await tab.run(lines)
            assert len(found) > 1
            assert set(found) == {1}
