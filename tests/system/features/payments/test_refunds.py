"""Browser tests of how the order page shows refunds for returned tickets.

Ada buys two tickets of €25, and the event's refund terms give back half of the price.
"""

from tests.support.browser import browser
from tests.support.payments.refunds import HALF_REFUND_TERMS, buy_online, cancel_as_attendee
from tests.support.payments.shop import (
    online_shop,
)
from tests.support.serving import served


async def test_amounts_do_not_wrap_on_a_narrow_phone(tmp_path):
    async with online_shop(**HALF_REFUND_TERMS) as (platform, provider, event), served(platform) as url:
        _, link, _ = await buy_online(platform, provider, event, "Ada", 2)
        await cancel_as_attendee(platform, link, ticket_number=2)
        with browser(tmp_path) as tab:
            await tab.emulate(width=320, dark=False, language="en")
            await tab.open(f"{url}/r/{link}?all=1")
            count_lines = """[...document.querySelectorAll("main p")].flatMap(({ firstChild: text }) =>
              [...(text?.data ?? "").matchAll(/€[\\d.]*\\d/g)].map((amount) => {
                const range = document.createRange();
                range.setStart(text, amount.index);
                range.setEnd(text, amount.index + amount[0].length);
                return range.getClientRects().length;
              }))"""
            line_counts = await tab.run(count_lines)
            assert len(line_counts) > 1
            assert set(line_counts) == {1}


async def test_return_dialog_shows_the_refund_for_the_selected_tickets(tmp_path):
    dialog_text = "document.querySelector('dialog').innerText"
    refund_is_above_choices = """[...document.querySelectorAll("dialog .outcome")]
      .filter((outcome) => outcome.offsetParent)
      .map((outcome) => outcome.offsetTop < document.querySelector("dialog .choice").offsetTop)"""
    async with online_shop(**HALF_REFUND_TERMS) as (platform, provider, event), served(platform) as url:
        _, link, _ = await buy_online(platform, provider, event, "Ada", 2)
        with browser(tmp_path) as tab:
            await tab.emulate(width=320, dark=True, language="en")
            await tab.open(f"{url}/r/{link}")
            await tab.click("Manage")
            await tab.open_dialog("Give back tickets")
            assert "You get" not in await tab.run(dialog_text), "nothing is preselected"
            await tab.run("document.querySelector('dialog [type=radio]').click()")
            assert "You get €25 back" in await tab.run(dialog_text)
            await tab.run("[...document.querySelectorAll('dialog [type=radio]')].at(-1).click()")
            text = await tab.run(dialog_text)
            assert "You get €12.50 back" in text
            assert "2 tickets" not in text
            assert await tab.run(refund_is_above_choices) == [True]
            assert await tab.violations() == []
            assert await tab.off_screen() == []
            await tab.follow("Give back 1 ticket")
            assert "Ticket 2 was cancelled." in await tab.run("document.body.innerText")
            assert await tab.run("document.querySelectorAll('.qr').length") == 1
