"""Tests of Create invoice at an organization that has not set up invoices."""

from html import unescape

from tests.support.console.browsing import running_console
from tests.support.console.forms import form_of
from tests.support.invoices.business import SELLER, TAXED_EVENT, register_buyer
from veltrix.ports.members import Role


async def order_page(platform):
    await platform.wait_for_rules_adoption()
    event = await platform.open_event(**TAXED_EVENT)
    order, _ = await register_buyer(platform, event)
    return f"/console/events/{event}/people/{order}"


async def test_an_owner_sets_up_invoices_first_and_returns_to_the_order():
    async with running_console() as (platform, _, sign_in):
        path, owner = await order_page(platform), await sign_in()
        setup = await owner.open(f"{path}/invoices")
        assert "Set up invoices" in setup
        assert f'action="/console/invoices?back={path}"' in setup
        await owner.send(form_of(setup) | SELLER, f"/console/invoices?back={path}")
        assert owner.page.url.path == path
        assert 'name="street"' in await owner.open(f"{path}/invoices")
        assert owner.page.url.path == f"{path}/invoices"


async def test_a_member_who_may_not_set_them_up_learns_who_can():
    async with running_console() as (platform, _, sign_in):
        path, manager = await order_page(platform), await sign_in(Role.MANAGER)
        page = unescape(await manager.open(f"{path}/invoices"))
        assert "Ask an owner" in page and 'name="street"' not in page
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        assert 'name="street"' in await manager.open(f"{path}/invoices")
