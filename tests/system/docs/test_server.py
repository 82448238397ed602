"""Follows the single-server guide, docs/operators/index.md, on a fresh Debian system."""

import re

import pytest

from tests.support.console.browsing import Browser
from tests.support.console.forms import form_of
from tests.support.console.opening import SELLER
from tests.support.docs import pages
from tests.support.docs.server.commands import commands
from tests.support.docs.server.server import LOCAL_MAIL, URL, running_server, server_image
from tests.support.docs.server.wheel import build_wheel
from tests.support.paths import ROOT
from tests.support.site.ticket_form import words

CONCERT = {
    "title": "Spring concert",
    "begins": "2041-05-10T20:00",
    "time_zone": "Europe/Berlin",
    "seats": "80",
    "price": "15",
    "at_door": "1",
}
EDITED_FILES = "/etc/veltrix/veltrix.toml /etc/caddy/Caddyfile /etc/systemd/system/veltrix.service"


def set_up_and_correct_mistakes(server):
    """Return the sign-in link that the corrected setup prints."""
    _, setup = commands("operators/index.md")
    setup = f"{setup.strip()} {LOCAL_MAIL}"  # the later options win
    mistyped = setup.replace("tickets.example.org you@", "tikets.example.org yuo@")
    output = server.run(f"printf 'y\\nsecret\\n' | {mistyped}", exit_code=1)
    assert "https://tikets.example.org cannot be opened from here" in output
    assert "The deployment works" not in output

    output = server.run(f"printf 'y\\ns3cret\\n' | {setup}")
    assert "is fit for production" in output and "The deployment works" in output
    server.run("! grep -r -e tikets -e yuo /etc/veltrix /etc/caddy")
    return output.split()[-1]


async def open_a_sale(server, sign_in_link):
    """Return the link that the console offers for sharing."""
    owner = Browser(server.client())
    form = form_of(await owner.open(sign_in_link))
    assert "existing" not in form
    home = await owner.send(form | {"organizer": "Jazz Club", "name": "Ada", "email": "ada@example.org"})
    assert "Canary" not in home
    await owner.open("/console/events/new")
    await owner.send(CONCERT)
    event = owner.page.url.path
    await owner.send({"action": "open"})
    await owner.send(SELLER, "/console/legal")
    await owner.send({}, f"{event}/opening")
    return re.search(r'readonly value="(https://[^"]+)"', await owner.open(f"{event}/share"))[1]


async def buy_a_ticket(server, event_link):
    """Return the path of the ticket's PDF."""
    buyer = Browser(server.client())
    quantity = next(name for name in form_of(await buyer.open(event_link)) if name.startswith("n."))
    form = form_of(await buyer.open(f"{event_link}?step=details&{quantity}=1"))
    order = await buyer.send(form | {"name": "Bo", "email": "bo@example.org"})
    assert "€15" in order, words(order)
    return re.search(r'href="([^"]+/tickets\.pdf)', order)[1]


def add_a_replica_after_edits(server):
    server.run(f"echo '# ours' | tee -a {EDITED_FILES}")
    server.run("echo n | veltrix setup --replica /mnt/backup/tickets || test ! -e /mnt/backup")
    output = server.run("veltrix setup --replica /mnt/backup/tickets --yes")
    assert "✓ replica: complete until" in output
    assert "/mnt/backup/tickets, on the disk of the data" in output
    assert server.run(f"grep -l '# ours' {EDITED_FILES}").split() == EDITED_FILES.split()


def lose_and_restore_the_data(server):
    server.run(
        "veltrix vault save-key --no-verify > saved-key; systemctl stop veltrix; rm -r /var/lib/veltrix"
    )
    assert "is empty, but replica.url has a replica" in server.run("! veltrix setup --yes")
    server.run("veltrix restore --replica --master-key saved-key; veltrix restore --held-notices drop")
    output = server.run("veltrix setup --yes")
    assert "✓ replica: complete until" in output and "Going back" not in output


@pytest.mark.slow
@pytest.mark.timeout(5400)
async def test_guide_leads_to_a_ticket_that_survives_a_crash_and_a_restore(tmp_path):
    with server_image(tmp_path / "debian", build_wheel(ROOT, tmp_path)) as image:
        async with running_server(tmp_path / "machine", image) as server:
            event_link = await open_a_sale(server, set_up_and_correct_mistakes(server))
            assert event_link == f"{URL}/e/jazz-club/spring-concert"
            ticket = await buy_a_ticket(server, event_link)

            server.run("systemctl kill --signal KILL caddy")
            server.run(f"curl --silent --fail --retry 8 --retry-all-errors {URL}/livez")
            add_a_replica_after_edits(server)
            lose_and_restore_the_data(server)

            assert (await server.client().get(ticket)).content.startswith(b"%PDF")
            assert (await server.client().get("/metrics")).status_code == 404
            assert server.run("find /var/lib/veltrix ! -user veltrix") == ""


def test_the_guide_has_at_most_eight_commands():
    """The count includes building and copying the package."""
    blocks = pages.blocks(pages.read(pages.DOCS / "operators/index.md"))
    assert 0 < sum(len(block.text.replace("\\\n", "").strip().splitlines()) for block in blocks) <= 8
