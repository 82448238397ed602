"""A new user's first minutes on a real server, at phone width: a hybrid meetup with its speakers."""

import json

from tests.support.console.in_browser import check_page
from tests.support.e2e.running import until
from tests.support.meetups import IN_THE_ROOM, ONLINE, STREAM, png, secrets_in

IMAGES_LOADED = "[...document.images].every((image) => (image.loading = 'eager', image.naturalWidth))"


async def add_section(tab, heading, cards, *, logos=False):
    await tab.open_dialog("Add section")
    await tab.fill({"Heading": heading})
    await tab.run(f"document.querySelector('[type=checkbox][name=logos]').checked = {json.dumps(logos)}")
    await tab.follow("Save")
    for name, line in cards.items():
        await tab.run("[...document.querySelectorAll('a.button[href*=\"/card?\"]')].at(-1).click()")
        await tab.until("!!document.querySelector('dialog[open] [type=file]')")
        await tab.fill({"Name": name, "Role or topic (optional)": line, "Link (optional)": "example.org"})
        picture = list(png(len(name) * 12, (300, 90) if logos else (90, 120)))
        await tab.run(f"""{{
          const chosen = new DataTransfer();
          chosen.items.add(new File([new Uint8Array({picture})], "picture.png"));
          document.querySelector("dialog [type=file]").files = chosen.files;
        }}""")
        await check_page(tab)
        await tab.follow("Save")


async def set_up_meetup(tab):
    """Return the link to share."""
    await tab.follow("New event")
    await tab.fill({"Name": "A night about tides", "Starts": "2031-01-16T18:00", "Seats": "1"})
    assert not await tab.run("document.getElementById('online_seats').checkVisibility()")
    await tab.fill({"Where": "The Boathouse, Quay Street 4", "Link to join online": STREAM})
    await tab.fill({"Seats online (optional)": "500"})
    await check_page(tab)
    await tab.follow("Create draft")
    await tab.follow("Speakers and sponsors")
    await add_section(
        tab, "Speakers", {"A harbour pilot": "Reading the water", "An oceanographer": "The moon"}
    )
    await add_section(tab, "Sponsor", {"Acme": "Pays for the drinks"}, logos=True)
    await check_page(tab)
    await tab.follow("Settings")
    await tab.open_dialog("Change: Instructions")
    await tab.fill({"For all ticket holders": "Bring questions."})
    await tab.fill({"Only for “In the room”": "Door code 4711.", "Only for “Online”": "Mute yourself."})
    await check_page(tab)
    await tab.follow("Save")
    await tab.follow("Tickets")
    await check_page(tab)
    await tab.follow("Overview")
    await tab.follow("Open sale")
    await check_page(tab)
    return await tab.run("document.querySelector('#share a').href")


async def test_a_hybrid_meetup_from_the_first_form_to_its_mails(tab, platform):
    await until(lambda: any('"sign_in_link"' in line for line in platform.tail), "the first owner's link")
    await tab.emulate(width=360, dark=False, language="en")
    await tab.open(next(json.loads(line)["url"] for line in platform.tail if '"sign_in_link"' in line))
    await tab.fill({"Name of your organization": "Harbour Society", "Your name": "Ada"})
    await tab.follow("Start")
    assert await tab.run("document.querySelectorAll('.notice.bad').length") == 0
    await check_page(tab)
    link = await set_up_meetup(tab)

    for ticket, secrets in (("room", IN_THE_ROOM), ("online", ONLINE)):
        await tab.open(link)
        await tab.until(f"document.images.length === 3 && {IMAGES_LOADED}")
        await tab.run("document.getElementsByName('s0.category')[0].click()")
        is_room_full = ticket == "online"
        assert ("waitlist" in await tab.run("document.getElementById('order').textContent")) is is_room_full
        await tab.run(f"document.getElementsByName('s0.category')[{int(ticket == 'online')}].click()")
        await tab.fill({"Name": "Bo", "E-mail": f"{ticket}@example.org"})
        await check_page(tab)
        await tab.follow("Register for free")
        await check_page(tab)
        assert secrets_in(await tab.run("document.body.innerHTML")) == secrets

        await until(lambda ticket=ticket: platform.mails(f"{ticket}@example.org"), "the confirmation")
        await tab.open(f"{platform.url}/console")
        await tab.follow("Show e-mails")
        await check_page(tab)
        await tab.leave("document.querySelector('.row-link').click()")
        assert secrets_in(await tab.run("document.body.innerHTML")) == secrets
        images = 2 if ticket == "room" else 1  # the cover, and a QR code for the door
        assert await tab.run(f"document.images.length === {images} && {IMAGES_LOADED}")
        assert await tab.off_screen() == []
