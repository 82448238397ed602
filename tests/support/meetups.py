"""A hybrid meetup with its presentation, and a console whose mails are saved."""

from contextlib import asynccontextmanager
from io import BytesIO

from PIL import Image

from tests.support.console.browsing import running_console
from tests.support.messaging.harness import MessageHarness
from tests.support.platform import fast_settings

STREAM = "https://meet.example.org/tides"
MEETUP = {
    "venue": "Boathouse, Quay Street 4",
    "join_url": STREAM,
    "pools": [{"key": "room", "capacity": 10}, {"key": "online", "capacity": 10}],
    "categories": [
        {"key": "room", "title": "In the room", "pools": ["room"]},
        {"key": "online", "title": "Online", "pools": ["online"]},
    ],
}
ONE_SEAT_IN_THE_ROOM = {
    "pools": [{"key": "room", "capacity": 1}, {"key": "online", "capacity": 5}],
    "waitlist": {"size": 5, "mode": "skip"},
}
SPEAKERS = {
    "key": "speakers",
    "title": {"default": "en", "values": {"en": "Speakers", "de": "Vortragende"}},
    "cards": [{"key": "pilot", "name": "A <b>pilot</b>", "line": "On tides", "url": "example.org/pilot"}],
}
PRESENTATION = {
    "sections": [SPEAKERS],
    "instructions": {"default": "en", "values": {"en": "Bring questions.", "de": "Fragen mitbringen."}},
    "category_instructions": {"room": "Door code 4711.", "online": "Mute yourself."},
    "join_categories": ["online"],
}
IN_THE_ROOM = {"Bring questions.", "Door code 4711."}
ONLINE = {"Bring questions.", "Mute yourself.", STREAM}


def secrets_in(text):
    return {secret for secret in IN_THE_ROOM | ONLINE if secret in text}


def png(shade=0, size=(40, 40)):
    content = BytesIO()
    Image.new("RGB", size, (shade, 90, 160)).save(content, "PNG")
    return content.getvalue()


@asynccontextmanager
async def local_console():
    """Run a console as `make run` does, but with the saved mails in memory."""

    async def read(notice):
        mail = harness.mailbox.sent.get(notice)
        return mail and mail.content

    async with running_console(fast_settings(mail_leaves=False, read_saved_mail=read)) as parts:
        harness = MessageHarness(parts[0], event="")
        await harness.notification.start()
        try:
            yield parts
        finally:
            await harness.notification.stop()
