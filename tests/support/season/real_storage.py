"""A season on a real server and its SQLite files, with a restart and two restores. It has these laws:

1. Access and consent that were taken away never return, and the others keep working.
2. An id that a client has seen always names the same thing, and no stored change gets another id.
3. Every acknowledged order, note and message is announced, also after a restore.

The simulated season cannot show these, because it has no files to back up.
"""

from __future__ import annotations

import json
import re
from email import message_from_bytes
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

from tests.support.access_kinds import EVENT, KINDS, Grant, Site, new_address
from tests.support.e2e.running import ServerProcess, until
from tests.support.webhook.receiver import Receiver, running_receiver

TICKET = EVENT["categories"][0] | {"price": {"amount_minor": 500, "currency": "EUR"}}


class RealSeason:
    def __init__(self, seed: int, directory: Path, receiver: Receiver) -> None:
        self._random, self._directory, self._receiver = Random(seed), directory, receiver
        self.server = ServerProcess(directory / "data")
        self.server.settings = {"VELTRIX_WEBHOOKS_ALLOW_NETWORKS": "127.0.0.0/8"}
        self._site = Site(self.server.public, "", receiver.url)
        self._held: list[tuple[str, Grant]] = []
        self._taken: list[tuple[str, Grant]] = []
        self._meanings: dict[str, object] = {}
        self._endpoint = self._noted = self._regular = ""

    async def play(self) -> None:
        await self._open()
        await self._sell()
        backed_up = await self._listed_ids()
        code, out = await self.server.run("backup", str(self._directory / "backups"))
        assert code == 0, out
        await self._week()
        await self.server.kill()
        await self.server.start()
        await self._check(await self._listed_ids())
        # The second restore of the same backup must also avoid the ids that followed the first.
        for number in range(2):
            await self._restore(self._directory / f"old-{number}")
            await self._check(backed_up)
            await self._week()
        before_restart = await self._listed_ids()
        await self.server.stop()
        await self.server.start()
        await self._check(before_restart)

    async def _open(self) -> None:
        site = self._site
        await self.server.start()
        site.key = await self.server.key()
        await site.open_event(categories=[TICKET])
        hooks = {"url": self._receiver.url, "kinds": ["registration.confirmed", "note.changed"]}
        self._endpoint = (await site.api("POST", "/endpoints", hooks))["endpoint"]["id"]
        self._noted, self._regular = await site.order()
        self._held = [(kind.__name__, await kind(site)) for kind in KINDS]
        self._random.shuffle(self._held)

    async def _week(self) -> None:
        """Sell, and take away two fifths of what was granted."""
        await self._sell()
        for _ in range(min(len(self._held), len(KINDS) * 2 // 5)):
            self._taken.append(self._held.pop())
            await self._taken[-1][1].take_away()
        await self._listed_ids()

    async def _sell(self) -> None:
        site, receiver = self._site, self._receiver
        received = len(receiver.requests)
        orders = [await site.order() for _ in range(self._random.randint(3, 6))]
        await site.api("PATCH", f"{self._noted}/note", {"text": new_address()})
        ping = (await site.api("POST", f"/endpoints/{self._endpoint}/ping"))["notice"]
        subject = f"News for {new_address()}"
        message = {"send": {"when": "now"}, "texts": {"en": {"subject": subject, "text": "Hello"}}}
        await site.api("POST", f"/events/{site.event}/messages", message)
        expected = [ping, "note.changed", *(path.rpartition("/")[2] for path, _ in orders)]
        await until(lambda: all(text in str(receiver.requests[received:]) for text in expected), "webhooks")
        await until(lambda: subject in self._subjects_to(self._regular), "the message")
        for headers, body in receiver.requests[received:]:
            self._remember(f"webhook-id {headers['webhook-id']}", json.loads(body))
            self._remember(f"webhook {json.loads(body)['id']}", json.loads(body))

    def _subjects_to(self, address: str) -> str:
        """Remember the mails to an address, and return their subjects."""
        mails = [message_from_bytes(file.read_bytes()) for file in self.server.mails(address)]
        for mail in mails:
            self._remember(mail["message-id"], (mail["to"], mail["subject"]))
        return " ".join(mail["subject"] for mail in mails)

    async def _listed_ids(self) -> set[str]:
        ids = set()
        for path in ("/changes?consistency=strong&", "/journal?"):
            cursor = ""
            while cursor is not None:
                page = await self._site.api("GET", f"{path}limit=100{cursor and f'&cursor={cursor}'}")
                for item in page["items"]:
                    self._remember(item["id"], item)
                    ids.add(item["id"])
                cursor = page["next_cursor"]
        return ids

    def _remember(self, identifier: str, meaning: object) -> None:
        meaning = re.sub(r"127\.0\.0\.1:\d+", "", str(meaning))  # each start has another port
        first = self._meanings.setdefault(identifier, meaning)
        assert first == meaning, f"{identifier} is used twice: for {first}, and for {meaning}"

    async def _restore(self, old: Path) -> None:
        await self.server.stop()
        self.server.directory.rename(old)
        (backup,) = (self._directory / "backups").iterdir()
        code, out = await self.server.run(
            "restore", "--from", str(backup), "--later-data", str(old), "--json"
        )
        assert code == 0, out
        assert json.loads(out)["may_have_returned"] == []
        await self.server.start()

    async def _check(self, stored_ids: set[str]) -> None:
        assert [name for name, grant in self._taken if await grant.works()] == [], "access has returned"
        assert [name for name, grant in self._held if not await grant.works()] == [], "access was lost"
        assert stored_ids - await self._listed_ids() == set(), "ids have changed"


async def play_on_real_storage(seed: int) -> None:
    """Raise `AssertionError` if a law is broken."""
    with TemporaryDirectory() as directory:
        async with running_receiver() as receiver:
            season = RealSeason(seed, Path(directory), receiver)
            try:
                await season.play()
            finally:
                await season.server.stop()
