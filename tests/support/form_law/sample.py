"""The sample data on which the law is tried, and disposable copies of that data."""

from __future__ import annotations

import asyncio
import shutil
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from functools import cache, partial
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import patch
from urllib.parse import urlsplit

from tests.support.clock import wall_clock
from tests.support.console.identity_provider import CLIENT, SECRET
from tests.support.filling.admission import confirm_by_mail
from tests.support.filling.fill import fill
from tests.support.filling.outside import SETTINGS, ExternalServices
from tests.support.filling.platform import RemotePlatform
from tests.support.filling.served import FULL_SCOPES, URL, config_of, spooled
from tests.support.filling.site_map import start_paths
from tests.support.form_law.pages import Page
from tests.support.form_law.table import POSTED_PAGES, matching
from tests.support.growth.installation import running_installation
from tests.support.serving import served_app
from veltrix.app.embedded import registration_settings
from veltrix.lab.simulator.payment_provider import SimulatedProvider
from veltrix.pages.kit.page_files import template_environment

Settings = dict[str, object]
"""The values of an API response, by JSON pointer."""
State = Callable[["Console"], Awaitable[str]]
"""Changes a fresh copy of the sample, and returns the path of a page."""
_shared_templates = cache(template_environment)
_SETTINGS = '[notification]\nsender = "tickets@example.org"\n'


@dataclass(frozen=True)
class Sample:
    directory: Path
    cookie: str
    """The session of the organization's owner."""
    ids: dict[str, str]
    """The objects that only the law adds to the sample data, by name."""
    preferred_paths: list[str]
    start_paths: list[str]
    now_ms: int
    state: State | None = None


async def create_sample(directory: Path) -> Sample:
    external = ExternalServices(beacon=None, microsoft=None)
    async with served_app(external.app) as external.url:
        config = config_of(directory, SETTINGS.format(url=external.url, client=CLIENT, secret=SECRET))
        async with running_installation(config, notifies=True) as installation:
            keys = {
                name: await installation.new_key(*FULL_SCOPES, organizer=name) for name in ("acme", "beta")
            }
            mails = partial(spooled, config)
            platform = RemotePlatform(installation.client, URL, external.url, asyncio.sleep, mails, keys)
            await fill(platform)
            await _start_second_session(platform)
            ids = await _create_objects(platform)
            paths = _preferred_pages(ids), start_paths(platform, "owner")
    return Sample(directory, platform.cookies["owner"], ids, *paths, wall_clock.now_ms())


async def _start_second_session(platform: RemotePlatform) -> None:
    for member in (await platform.api("acme", "GET", "/v1/members"))["items"]:
        if member["role"] == "owner":
            link = await platform.api("acme", "POST", f"/v1/members/{member['id']}/links")
            browser = platform.browser()
            await browser.open(urlsplit(link["url"]).path)
            await browser.send({})


async def _create_objects(platform: RemotePlatform) -> dict[str, str]:
    draft = await platform.create_event("acme", "law", opened=False)
    paid = await platform.create_event(
        "acme",
        "law-paid",
        categories=[{"key": key, "price": {"amount_minor": 2000}} for key in ("seat", "box")],
        payment={"at_door": True},
    )
    order = await platform.register_guest(paid, "Lawrence Guest")
    member = await platform.api("acme", "POST", "/v1/members", {"name": "Law Viewer", "role": "viewer"})
    raffle = await platform.create_event(
        "acme",
        "law-draw",
        categories=[{"key": "seat", "price": {"amount_minor": 2000}}],
        payment={"at_door": True},
    )
    tomorrow = (datetime.now(UTC) + timedelta(days=1)).isoformat(timespec="seconds")
    draw = await platform.create_event("acme", "law-beacon", draw={"closes_at": tomorrow, "beacon": True})
    await confirm_by_mail(platform, await platform.register_guest(draw, "Laura Enters"))
    photos = {"questions": [{"key": "photos", "label": "Photos", "kind": "permission"}]}
    portraits = await platform.create_event("acme", "law-consent", form=photos)
    await platform.register_guest(portraits, "Connie", answers={"photos": True})
    return {
        "draft": draft,
        "paid": paid,
        "raffle": raffle,
        "draw": draw,
        "hybrid": await _create_hybrid_event(platform),
        "order": order["id"],
        "member": member["member"]["id"],
    }


async def _create_hybrid_event(platform: RemotePlatform) -> str:
    event = await platform.create_event(
        "acme",
        "law-hybrid",
        venue="Town hall",
        join_url="https://meet.example.org/hybrid",
        categories=[{"key": "seat"}, {"key": "stream"}],
    )
    sections = [{"key": "hosts", "title": "Hosts", "cards": [{"key": "club", "name": "Chess club"}]}]
    await platform.api("acme", "PUT", f"/v1/events/{event}/presentation", {"sections": sections})
    return event


def _preferred_pages(ids: dict[str, str]) -> list[str]:
    """Return the pages of forms that the first event of the sample data would refuse, or not show again."""
    draft, paid, order = ids["draft"], ids["paid"], ids["order"]
    return [
        *(f"/console/events/{draft}/seating/{dialog}" for dialog in ("rows", "text")),
        *(f"/console/events/{paid}/people/{order}?open={dialog}" for dialog in ("seats", "move&seat=1")),
        *(
            f"/console/events/{paid}/tickets?{row}"
            for row in ("edit=t-box", "add=t", "add=x", "add=c", "add=b")
        ),
        *(
            f"/console/events/{ids['hybrid']}/settings/{dialog}"
            for dialog in ("texts/instructions", "section?section=hosts", "card?section=hosts&card=club")
        ),
        f"/console/events/{ids['raffle']}/settings/draw",
        f"/console/team/{ids['member']}",
        "/console/mail-account?edit=1",
        "/console/legal",
        "/console/people/person?email=connie@example.org",
    ]


class Console:
    """The owner's browser on a copy of the sample. All outside services are fakes in this process."""

    def __init__(self, sample: Sample, stack: AsyncExitStack) -> None:
        self.sample, self._stack = sample, stack

    async def reset(self) -> None:
        """Continue on a fresh copy."""
        await self._stack.aclose()
        directory = Path(self._stack.enter_context(TemporaryDirectory()))
        ignored = shutil.ignore_patterns("spool")
        shutil.copytree(self.sample.directory, directory, dirs_exist_ok=True, ignore=ignored)
        wall_clock.move_to(self.sample.now_ms)
        installation = await self._stack.enter_async_context(
            running_installation(
                config_of(directory, _SETTINGS),
                notifies=False,
                stores_mail_settings=True,
                stripe=SimulatedProvider(),
            )
        )
        self.installation = installation
        self.is_changed = False
        self.router = installation.service.app.paths
        self.api = installation.organizer
        self.client = installation.client(cookie=self.sample.cookie)
        self.state_path = await self.sample.state(self) if self.sample.state else ""

    async def settings(self, path: str) -> Settings:
        response = await self.api.get(path)
        return dict(_leaves(response.json())) if response.is_success else {}

    async def open(self, path: str) -> Page:
        for pattern in matching(POSTED_PAGES, path):
            headers = {"sec-fetch-site": "same-origin"}
            return Page(await self.client.post(path, data=POSTED_PAGES[pattern], headers=headers))
        return Page(await self.client.get(path))


def _leaves(value: object, pointer: str = "") -> Iterator[tuple[str, object]]:
    if isinstance(value, dict):
        for name, item in value.items():
            yield from _leaves(item, f"{pointer}/{name}")
    elif isinstance(value, list) and value and isinstance(value[0], dict):
        for index, item in enumerate(value):
            yield from _leaves(item, f"{pointer}/{item.get('key', index)}")
    else:
        yield pointer, value


def _with_few_reserved_keys(*arguments, **options):
    return replace(registration_settings(*arguments, **options), key_block=50, keys_reserved_low=50)


@asynccontextmanager
async def running_copy(sample: Sample) -> AsyncIterator[Console]:
    refusal = AssertionError("a form tried to reach the network")
    with (
        patch("veltrix.pages.kit.page_files.template_environment", _shared_templates),
        patch("veltrix.app.embedded.registration_settings", _with_few_reserved_keys),
        patch("socket.getaddrinfo", side_effect=refusal),
        patch("socket.socket.connect", side_effect=refusal),
        patch("socket.socket.sendto", side_effect=refusal),
    ):
        async with AsyncExitStack() as stack:
            console = Console(sample, stack)
            await console.reset()
            yield console
