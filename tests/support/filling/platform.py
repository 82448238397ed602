"""A client for filling a running platform with sample data, using API keys, private links and browsers.

It also collects the requests with which tests later read the data back.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from email import message_from_string
from email.policy import default
from typing import Any
from urllib.parse import urlsplit

import httpx

from tests.support.console.browsing import Browser
from tests.support.platform import new_idempotency_key

IDLE_JOB_STATES = ("preview", "done", "stopped", "failed")
"""The job states that do not change without a user's action."""


@dataclass
class Question:
    """A GET request to make later as the user `who`. `has` lists texts that the page must contain."""

    who: str
    path: str
    has: list[str] = field(default_factory=list)


@dataclass
class Example:
    """Values for the required parameters of API operations, to be requested later as the user `who`.

    If `with_documents` is true, PDFs and workbooks are requested too, which are slow to generate.
    """

    who: str
    values: dict[str, str]
    with_documents: bool = True


@dataclass
class RemotePlatform:
    """A connection to a platform, with its users' credentials.

    - `connect` creates an HTTP client with the given default headers.
    - `public_url` is the platform's base URL in links.
    - `external_url` is the address of `ExternalServices`.
    - `later` advances the platform's time by a number of seconds.
    - `mails` returns the text of each sent mail by its notification id.
    - `keys` are API keys by their user's name. The organizers `acme` and `beta` start with keys that allow
      everything.
    """

    connect: Callable[..., httpx.AsyncClient]
    public_url: str
    external_url: str
    later: Callable[[float], Awaitable[None]]
    mails: Callable[[], dict[str, str]]
    keys: dict[str, str]
    cookies: dict[str, str] = field(default_factory=dict)
    recorded_requests: list[Question] = field(default_factory=list)
    examples: list[Example] = field(default_factory=list)
    _client: httpx.AsyncClient | None = None

    @property
    def users(self) -> dict[str, dict[str, str]]:
        """The authentication headers of each user, by name."""
        keys = {name: {"authorization": f"Bearer {key}"} for name, key in self.keys.items()}
        return keys | {name: {"cookie": cookie} for name, cookie in self.cookies.items()}

    def reconnect(self, connect: Callable[..., httpx.AsyncClient]) -> None:
        """Switch to a new client factory after the platform has restarted."""
        self.connect, self._client = connect, None

    async def api(
        self, who: str, method: str, path: str, body: Any = None, *, status: int = 0, **options: Any
    ) -> Any:
        """Send a request, assert success or `status`, and return the body. An empty `who` is anonymous.

        The option `content` is sent instead of JSON. Other options are headers.
        """
        if self._client is None:
            self._client = self.connect()
        payload = {"content": options.pop("content")} if "content" in options else {"json": body}
        headers = {name.replace("_", "-"): value for name, value in options.items()}
        if who:
            headers["authorization"] = f"Bearer {self.keys[who]}"
        if method == "POST" and path.endswith("/registrations"):
            headers.setdefault("idempotency-key", new_idempotency_key())
        response = await self._client.request(method, path, headers=headers, **payload)
        is_expected = response.status_code == status if status else response.is_success
        assert is_expected, f"{method} {path} {body}: {response.status_code} {response.text}"
        is_json = response.headers.get("content-type", "").startswith("application/json")
        return response.json() if response.content and is_json else response.text

    async def create_event(self, who: str, slug: str, *, opened: bool = True, **fields: Any) -> str:
        """Create an event and return its id."""
        base = {
            "slug": slug,
            "title": f"{slug.title()} evening",
            "time_zone": "Europe/Berlin",
            "starts_at": "2031-06-10T09:00",
            "ends_at": "2031-06-11T17:00",
            "pools": [{"key": "room", "capacity": 20}],
            "categories": [{"key": "seat"}],
        }
        event_id: str = (await self.api(who, "POST", "/v1/events", base | fields))["id"]
        if opened:
            await self.api(who, "POST", f"/v1/events/{event_id}/open")
        return event_id

    async def repeat_weekly(self, who: str, event: str, count: int, **options: Any) -> tuple[str, list[str]]:
        """Make an event the first date of an open series, and return the ids of the series and its dates."""
        body = {"event": event, "rule": f"FREQ=WEEKLY;COUNT={count}", "open": True, **options}
        series = (await self.api(who, "POST", "/v1/series", body))["id"]

        async def has_all_dates() -> bool:
            return not (await self.api(who, "GET", f"/v1/series/{series}"))["unmade"]

        await self.until(has_all_dates)
        dates = await self.api(who, "GET", f"/v1/series/{series}/dates")
        return series, [date["event"] for date in dates["items"]]

    async def register_guest(
        self, event: str, name: str, *tickets: Any, who: str = "", **fields: Any
    ) -> dict[str, Any]:
        """Register a person, and return the registration with its link. `tickets` are type keys or bodies."""
        bodies = [
            {"category": ticket} if isinstance(ticket, str) else ticket for ticket in tickets or ("seat",)
        ]
        email = f"{name.partition(' ')[0].lower()}@example.org"
        contact = {"name": name, "email": email, "locale": fields.pop("locale", "en")}
        body = {"contact": contact, "seats": bodies, **fields}
        created = await self.api(who, "POST", f"/v1/events/{event}/registrations", body)
        return created["registration"] | {"link": created["link"]}

    async def register_async(self, event: str, name: str) -> str:
        """Register a person asynchronously, and return the path of their queue page."""
        contact = {"name": name, "email": f"{name.lower()}@example.org"}
        body = {"contact": contact, "seats": [{"category": "seat"}]}
        path = f"/v1/events/{event}/registrations"
        accepted = await self.api("", "POST", path, body, status=202, prefer="respond-async")
        token = str(accepted["location"]).rpartition("/")[2]
        self.record_example("", token=token)
        return f"/d/{token}"

    async def post_action(self, ref: str, action: str, body: Any = None, *, who: str = "") -> Any:
        """Post an action to a registration, identified by its link, or by its id if `who` is given."""
        return await self.api(who, "POST", f"/v1/registrations/{ref}/{action}", body or {})

    async def wait_for_job(self, who: str, created: dict[str, Any]) -> dict[str, Any]:
        """Wait until a job has ended or needs a user's action, and return it."""
        current: dict[str, Any] = {}

        async def ended() -> bool:
            current.update(await self.api(who, "GET", f"/v1/jobs/{created['id']}"))
            return current["status"] in IDLE_JOB_STATES

        await self.until(ended)
        return current

    async def wait_for_jobs(self, who: str, event: str) -> None:
        """Wait until an event's jobs are done, except messages, which wait for their time."""
        for job in (await self.api(who, "GET", f"/v1/jobs?event={event}"))["items"]:
            if job["kind"] != "message":
                assert (await self.wait_for_job(who, job))["status"] == "done"

    async def find_in_mail(self, recipient: str, pattern: str) -> str:
        """Wait for a mail whose unfolded headers or plain text match, and return the pattern's group."""
        found: list[str] = []

        async def is_mailed() -> bool:
            for source in self.mails().values():
                if recipient in source:  # parsing is slow
                    mail = message_from_string(source, policy=default)
                    headers = "".join(f"{name}: {value}\n" for name, value in mail.items())
                    found.extend(re.findall(pattern, headers + mail.get_body(("plain",)).get_content()))
            return bool(found)

        await self.until(is_mailed)
        return found[0]

    @staticmethod
    async def until(condition: Callable[[], Awaitable[bool]]) -> None:
        """Poll until the condition is true."""
        async with asyncio.timeout(60):
            while not await condition():  # noqa: ASYNC110 - there is no event to wait for
                await asyncio.sleep(0.05)

    def browser(self) -> Browser:
        """Return a browser without cookies."""
        return Browser(self.connect(**{"user-agent": "Mozilla/5.0 (X11; Linux) Firefox/140.0"}))

    async def sign_in_new_member(self, organizer: str, who: str, **profile: Any) -> Browser:
        """Create a team member, sign them in as the user `who`, and return their browser."""
        created = (await self.api(organizer, "POST", "/v1/members", profile))["member"]
        link = (await self.api(organizer, "POST", f"/v1/members/{created['id']}/links"))["url"]
        return await self.sign_in(who, link)

    async def sign_in(self, who: str, link: str) -> Browser:
        """Use a sign-in link as the user `who`, and return their browser."""
        browser = self.browser()
        await browser.open(urlsplit(link).path)
        await send(browser, {})
        assert browser.page.url.path == "/console", browser.page.url
        self.cookies[who] = cookies_of(browser)
        return browser

    def read_later(self, who: str, *paths: str, has: list[str] | None = None) -> None:
        """Add GET requests to `recorded_requests`."""
        self.recorded_requests += [Question(who, path, has or []) for path in paths]

    def record_example(self, who: str, **values: str) -> None:
        """Record parameter values that no list in the API reveals, such as a private link."""
        self.examples.append(Example(who, values))


def cookies_of(browser: Browser) -> str:
    """Return a browser's cookies as the value of a Cookie header."""
    return "; ".join(f"{name}={value}" for name, value in browser.client.cookies.items())


async def send(browser: Browser, fields: dict[str, str], path: str = "") -> str:
    """Submit a form, assert success, and return the next page."""
    text = await browser.send(fields, path)
    excerpt = re.sub(r"<[^>]+>|\s+", " ", text)[:1500]
    assert browser.page.is_success, (path, fields, browser.page.status_code, excerpt)
    return text
