"""Browser test of adding an add-on that has its own questions to an existing order, at phone width."""

from tests.support.browser import browser
from tests.support.console.browsing import running_console
from tests.support.console.door_page import wait_on_page
from tests.support.console.in_browser import check_page
from tests.support.serving import served

FOR_DINNER = {"scope": "seat", "required": True, "categories": ["dinner"]}
QUESTIONS = [
    FOR_DINNER | {"key": "allergic", "label": "Any allergies?", "kind": "yes_no"},
    FOR_DINNER
    | {"key": "allergy", "label": "Allergy", "only_if": {"question": "allergic", "answers": ["true"]}},
]


async def test_the_dialog_asks_a_dependent_question_after_its_answer(tmp_path):
    """The dinner is an add-on to any ticket (`addon_to` is empty). "Allergy" is asked only after a yes."""
    with browser(tmp_path) as tab:
        async with running_console() as (platform, _, _), served(platform) as url:
            await platform.wait_for_rules_adoption()
            event = await platform.open_event(
                pools=[{"key": key, "capacity": 9} for key in ("main", "table")],
                categories=[
                    {"key": "std", "pools": ["main"]},
                    {"key": "dinner", "pools": ["table"], "addon_to": []},
                ],
                form={"version": 1, "questions": QUESTIONS},
            )
            link = (await platform.register(event)).json()["link"]
            await tab.emulate(width=320, dark=False, language="en")
            await tab.open(f"{url}/r/{link}")
            await tab.run("document.querySelector('a[href*=addons]').click()")
            await wait_on_page(tab, "!!document.querySelector('dialog[open] form button')")
            await tab.run("document.querySelector('dialog[open] form button').click()")
            await wait_on_page(tab, "document.querySelector('[data-only-if]')?.disabled")
            await tab.run("document.querySelector('dialog[open] [value=true]').click()")
            await tab.fill({"Allergy": "Nuts"})
            await check_page(tab)
            await tab.follow("Add")
            order = (await platform.public.get(f"/v1/registrations/{link}")).json()["registration"]
            assert order["seats"][0]["answers"] == {"allergic": True, "allergy": "Nuts"}
