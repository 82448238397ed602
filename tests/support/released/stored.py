"""Loads the data and responses recorded for a release, and compares them with the current responses."""

from __future__ import annotations

import asyncio
import json
import lzma
import os
import re
import tarfile
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

import httpx

from tests.support.filling.platform import Question
from tests.support.filling.served import ClientFactory
from tests.support.paths import RELEASED
from tests.support.released.contents import content_of
from tests.support.released.removed import FACTS, replacement_of
from veltrix import __version__
from veltrix.formats.encoding.public_facts import PUBLIC_KINDS
from veltrix.ports.log import LogRecord

ORGANIZER = "acme"
RESPONSE_TIMEOUT_S = 60
DATABASES = {"platform": "database", "vault": "vault_database"}
"""A cluster's databases, and the settings that name them."""


class RequestKey(NamedTuple):
    """Identifies a GET request. `who` is a user's name, or empty for an anonymous request."""

    who: str
    path: str


Responses = dict[RequestKey, Any]


@dataclass(frozen=True)
class Release:
    """The recording of one release. A `deployment` argument is "embedded" or "cluster"."""

    folder: Path

    def unpack_embedded(self, directory: Path) -> None:
        """Write the data directory of `veltrix serve`, as the release left it."""
        with tarfile.open(self.folder / "embedded.tar.xz") as archive:
            for member in filter(tarfile.TarInfo.isfile, archive):
                _extract(archive, member, directory)

    def unpack_backup(self, directory: Path) -> None:
        """Write the directory that `veltrix backup` made."""
        with tarfile.open(self.folder / "backup.tar.xz") as archive:
            for member in filter(tarfile.TarInfo.isfile, archive):
                _extract(archive, member, directory)

    def unpack_replica(self, directory: Path) -> None:
        """Write the folder `replica` and the exported master key `saved-key`."""
        with tarfile.open(self.folder / "replica.tar.xz") as archive:
            for member in filter(tarfile.TarInfo.isfile, archive):
                file = _extract(archive, member, directory)
                os.utime(file, (member.mtime, member.mtime))

    def answers(self, deployment: str) -> Responses:
        """Return the recorded responses."""
        return {
            RequestKey(line["who"], line["path"]): line["answer"]
            for line in self._lines(f"{deployment}-answers")
        }

    def users(self, deployment: str) -> dict[str, dict[str, str]]:
        """Return each user's authentication headers by name."""
        users: dict[str, dict[str, str]] = self.metadata(deployment)["users"]
        return users

    def time_ms(self, deployment: str) -> int:
        """Return the time at which the responses were recorded."""
        return int(self.metadata(deployment)["time_ms"])

    def beacon_key(self, deployment: str) -> str | None:
        """Return the public key of the fake randomness beacon for draws, or None if the recording has
        none.
        """
        return self.metadata(deployment).get("beacon_key")

    def provider_state(self, deployment: str) -> dict[str, Any] | None:
        """Return the payment provider's state, or None if the recording has none."""
        file = self.folder / f"{deployment}-provider.json.xz"
        return json.loads(lzma.decompress(file.read_bytes())) if file.exists() else None

    def metadata(self, deployment: str) -> Any:
        """Return everything that was noted with the recording."""
        return json.loads((self.folder / f"{deployment}.json").read_text("utf-8"))

    def commands(self) -> dict[int, list[LogRecord]]:
        """Return the log of the cluster, by partition."""
        log: dict[int, list[LogRecord]] = {}
        for line in self._lines("cluster-commands"):
            record = LogRecord(
                line["offset"], line["append_ms"], line["value"].encode(), line["trace"], line["reply_to"]
            )
            log.setdefault(line["partition"], []).append(record)
        return log

    def sql(self, database: str) -> str:
        """Return the statements that restore a database of the cluster: "platform" or "vault"."""
        return lzma.decompress((self.folder / f"{database}.sql.xz").read_bytes()).decode()

    def _lines(self, name: str) -> Iterator[Any]:
        with lzma.open(self.folder / f"{name}.jsonl.xz", "rt", encoding="utf-8") as lines:
            yield from map(json.loads, lines)


def _extract(archive: tarfile.TarFile, member: tarfile.TarInfo, directory: Path) -> Path:
    file = directory / member.name
    file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    file.write_bytes(archive.extractfile(member).read())
    file.chmod(0o600)
    return file


RELEASES = sorted(
    (Release(path.parent) for path in RELEASED.glob("*/embedded.tar.xz")),
    key=lambda release: release.time_ms("embedded"),
)
"""All recorded releases, oldest first."""
PREVIOUS_RELEASE = next(release for release in reversed(RELEASES) if release.folder.name != __version__)
"""The release from which operators upgrade to this version."""
PREVIOUS_FIRST = [PREVIOUS_RELEASE, *(release for release in RELEASES[::-1] if release != PREVIOUS_RELEASE)]
"""All releases, with the previous one first, because the sample of an `alike` test is its first case."""


def _recordings_in(subfolder: str) -> list[Release]:
    folders = (release.folder / subfolder for release in PREVIOUS_FIRST)
    return [Release(folder) for folder in folders if folder.exists()]


INCIDENTS = _recordings_in("incident")
"""What releases stored after a restore, and during outages of the payment provider and the mail server."""
REPLICAS = _recordings_in("replica")
"""What Litestream wrote for 0.9.0 (with Litestream 0.5.10), and for each release since 1.1.0."""


async def fetch_responses(
    connect: ClientFactory, users: Mapping[str, Mapping[str, str]], questions: Iterable[Question]
) -> Responses:
    """Send the requests, and return the current responses."""
    clients = {"": connect()} | {name: connect(**headers) for name, headers in users.items()}
    return {
        RequestKey(request.who, request.path): await _fetch_or_replace(clients[request.who], request)
        for request in questions
    }


async def _fetch_or_replace(client: httpx.AsyncClient, question: Question) -> Any:
    """Return the response or, if the server no longer has the operation, that of its replacement."""
    response = await _fetch_response(client, question)
    replacement = replacement_of(question.path)
    if replacement is None or response != {"status": 404}:
        return response
    if question.path.startswith(FACTS.path):
        return await _facts_among_changes(client, replacement)
    return await _fetch_response(client, Question(question.who, replacement))


async def _facts_among_changes(client: httpx.AsyncClient, address: str) -> Any:
    """Return the facts in the list of changes, as the only page of the removed list of facts."""
    fact_types = {f"veltrix.{kind}.v1" for kind in PUBLIC_KINDS}
    facts, cursor = [], ""
    while cursor is not None:
        response = await client.get(httpx.URL(address).copy_add_param("cursor", cursor))
        if not response.is_success:
            return {"status": response.status_code}
        page = response.json()
        facts += [change for change in page["items"] if change["type"] in fact_types]
        cursor = page["next_cursor"]
    return {"items": facts, "more": False}


async def _fetch_response(client: httpx.AsyncClient, question: Question) -> Any:
    """Return a response as JSON, a stream's first event, a file's content, or a page's expected texts."""
    async with asyncio.timeout(RESPONSE_TIMEOUT_S), client.stream("GET", question.path) as response:
        if not response.is_success:
            return {"status": response.status_code}
        media_type = response.headers.get("content-type", "").partition(";")[0]
        if media_type == "text/event-stream":
            return await _first_event(response)
        await response.aread()
    match media_type:
        case "application/json" if question.path == "/v1/tasks" and not response.json()["complete"]:
            return await _fetch_response(
                client, question
            )  # retry: the tasks are still being recounted after the upgrade
        case "application/json":
            return response.json()
        case "application/x-ndjson":
            return [json.loads(line) for line in response.text.splitlines()]
        case "text/html":
            return [text for text in question.has if text in response.text]
    return content_of(response.content)


async def _first_event(stream: httpx.Response) -> dict[str, Any]:
    name = ""
    async for line in stream.aiter_lines():
        field, _, value = line.partition(":")
        if field == "event":
            name = value.strip()
        elif field == "data":
            return {"event": name, "data": json.loads(value)}
    raise AssertionError(f"{stream.url} ended without an event")


@dataclass(frozen=True)
class Difference:
    """A value that has changed since the release. New fields do not count."""

    path: str
    field: str
    """A path such as `items[].seats[].status`, or empty for the whole response."""
    about: str
    """The ids of the list items that contain the value."""
    before: Any
    today: Any

    def __str__(self) -> str:
        where = " ".join(filter(None, (self.path, self.field or "the answer", self.about)))
        return f"{where}: was {self.before!r} and is {self.today!r}"


VOLATILE_FIELDS = ("after", "as_of", "exported_at", "next_cursor", "seen_at")
"""Cursors and read timestamps, which are not compared."""
PROCESS_DEPENDENT_FIELD = ("/readyz", "problems")
"""A path and its field that depend on the engines' clocks, and on which checks have run so far."""


def differences(before: Responses, today: Responses) -> Iterator[Difference]:
    """Yield every recorded value that has changed."""
    for request, recorded in before.items():
        yield from _changes(request.path, "", (), recorded, today.get(request))


def _changes(
    path: str, field: str, item_ids: tuple[str, ...], recorded: Any, current: Any
) -> Iterator[Difference]:
    if isinstance(recorded, dict) and isinstance(current, dict):
        for name, value in recorded.items():
            if name in VOLATILE_FIELDS or (path, name) == PROCESS_DEPENDENT_FIELD:
                continue
            yield from _changes(path, f"{field}.{name}".lstrip("."), item_ids, value, current.get(name))
    elif isinstance(recorded, list) and isinstance(current, list):
        fields = {name for item in recorded if isinstance(item, dict) for name in item}
        old, new = _by_identity(recorded, fields), _by_identity(current, fields)
        for name in old | new:
            yield from _changes(path, f"{field}[]", (*item_ids, name), old.get(name), new.get(name))
    elif recorded != current:
        yield Difference(path, field, " ".join(item_ids), recorded, current)


def _by_identity(items: Sequence[Any], fields: set[str]) -> dict[str, Any]:
    """Key items by identifying fields, or else by index. Only the release's `fields` are used."""
    by_identity, repeats = dict[str, Any](), Counter[str]()
    for index, item in enumerate(items):
        recorded_fields = (
            {name: item[name] for name in fields & item.keys()} if isinstance(item, dict) else {}
        )
        parts = [
            recorded_fields[name] for name in ("id", "registration", "number") if recorded_fields.get(name)
        ]
        if "id" not in recorded_fields and recorded_fields.keys() >= {
            "registration",
            "source",
            "time",
        }:  # a payment
            parts.append(recorded_fields["time"])
        parts = parts or [
            recorded_fields[name]
            for name in ("time", "kind", "notice", "seat", "name")
            if recorded_fields.get(name)
        ]
        parts = parts or ([item] if isinstance(item, str) else [])
        name = "/".join(map(str, parts)) or str(index)
        repeats[name] += 1
        by_identity[name if name not in by_identity else f"{name} {repeats[name]}"] = item
    return by_identity


@dataclass(frozen=True)
class ExpectedChange:
    """A fix since a release, with the differences that it is expected to cause.

    `path` and `field` are regular expressions that must match in full. `before` and `today` are values or
    predicates. Omitted attributes match everything.
    """

    why: str
    path: str = ".*"
    field: str = ".*"
    before: Any = ...
    today: Any = ...
    inserted: str = ""
    """If given, two texts may differ only by insertions of this text."""
    deleted: str = ""
    """If given, two texts may differ only by deletions of this text."""

    def explains(self, difference: Difference) -> bool:
        return (
            re.fullmatch(self.path, difference.path) is not None
            and re.fullmatch(self.field, difference.field) is not None
            and _fits(self.before, difference.before)
            and _fits(self.today, difference.today)
            and (not self.inserted or str(difference.today).replace(self.inserted, "") == difference.before)
            and (not self.deleted or str(difference.before).replace(self.deleted, "") == difference.today)
        )


def _fits(wanted: Any, value: Any) -> bool:
    return wanted is ... or (bool(wanted(value)) if callable(wanted) else wanted == value)


NEW_IN_TEMPLATES = ExpectedChange(
    "There are more kinds of mail, and more variables.",
    r".*/v1/templates\b.*",
    r"(body\.)?(kinds|variables)\[\]",
    before=None,
)
CORRECTED = [
    NEW_IN_TEMPLATES,
    ExpectedChange("Another library encodes the same link.", r"/v1/\w+/\w+/qr-code\b.*", "sha256"),
    ExpectedChange(
        "A job's command waits for supported rules before it enters the log.",
        r"/v1/events/\w+/seats",
        "in_line",
        1,
        0,
    ),
    ExpectedChange(
        "A refund file of 0.7.0 waits until commands are decided, which reserve its money.",
        r"/v1/events/\w+/refund-files/refund-(64fd48fb|b328d595|fab81883|7a836052)\w+",
        "CstmrCdtTrfInitn",
        today=None,
    ),
    *(
        ExpectedChange(
            "A cancelled order of 0.7.0 is charged until its fee is set, as after every earlier update.",
            r"/v1/registrations/reg_01a2b1[34]\w+/invoices",
            field,
            before,
            today,
        )
        for field, before, today in (("may_ask", False, True), ("total_minor", 0, 19900))
    ),
    *(
        ExpectedChange(
            "The preview counted a person with several orders once for each order.",
            r"/v1/events/\w+/postpone-impact",
            "people|calendars",
            before,
            today,
        )
        for before, today in ((18, 16), (14, 12), (7, 1), (6, 4))  # 1.2.0
    ),
    ExpectedChange(
        "Every date of a series lists the helpers' links that work for it.",
        r"/v1/events/\w+/doors",
        r"links\[\]",
        None,
        lambda link: link["all_dates"],
    ),
    ExpectedChange(
        "An order that awaited a payment with a test key could get a real invoice.",
        r"/v1/registrations/reg_01a2b(14203|14530|5d0e8|5d17e|abb8f|abc35)\w+/invoices.*",  # 0.7.0 to 0.9.0
        "may_ask",
        True,
        False,
    ),
    ExpectedChange(
        "The report did not say which workshop or tour was sold.",
        r"/v1/events/\w+/report-workbook",
        r"Tickets\[\]\.Ticket",
        "Tour",
        "Tour (Tue 10\N{NO-BREAK SPACE}Jun, 11:00 to 12:30, Gate)",
    ),
    ExpectedChange(
        "The readable export counted a table for two as two tables.",
        r"/v1/(events|series)/\w+/export\b.*",
        r"Sheet1\[\]\.Tickets",
        "2 × Plain seat",
        "Plain seat",
    ),
    ExpectedChange(
        "The printed list did not mark unpaid orders.", r".*/attendance-list\b.*", inserted=" Unpaid"
    ),
    ExpectedChange(
        "A donor without a ticket has no calendar entry to update.",
        r"/v1/events/\w+/(postpone|reschedule)-impact.*",
        "calendars",
        2,
        1,
    ),
    ExpectedChange(
        "A donation counted as accepting the invitation.",
        r"/v1/events/evt_01a2cf9(4a2b2|96197)\w+/invitation(s|-export)\b.*",  # 1.1.0
        r"(items)?\[\]|counts\.(yes|none|to_remind)",
    ),
    *(
        ExpectedChange(
            "A replaced or rebooked order counted as a cancellation.", r"/v1/events/\w+/report", *change
        )
        for change in (
            (r"(tickets|products|days)\[\]\.returned", lambda count: count in (1, 2), 0),
            (r"days\[\]", lambda day: day is not None and day["returned"] and not day["places"], None),
        )
    ),
    ExpectedChange(
        "The task after a restore did not ask for a check of who has access.",
        "/v1/tasks",
        r"tasks\[\]\.text",
        inserted=", so check your members and API keys",
    ),
    ExpectedChange(
        "A missing required file is a task.",
        "/v1/tasks",
        r"tasks\[\]",
        None,
        lambda task: task["kind"] == "missing_files",
    ),
    *(
        ExpectedChange(
            "The period that a restore may have lost ended up to a minute early.",
            "/v1/tasks",
            r"tasks\[\]",
            *change,
        )
        for change in (
            (lambda task: task and task["id"].startswith("restored/2026-12-28T03:31:07"), None),
            (None, lambda task: "/2026-12-28T03:42:00.000Z/" in task["id"]),
        )
    ),
    ExpectedChange(
        "Staff may move an order to a date that its buyer already has.",
        r"/v1/registrations/reg_\w+/other-dates.*",
        r"items\[\]",
        None,
    ),
    *(
        ExpectedChange(
            "A refund that came back vanished from the list.", r"/v1/events/\w+/payments\?.*", *difference
        )
        for difference in (
            (r"items\[\]", None, lambda item: item["name"] in ("Rolf Returned", "Fay Failed")),
            ("total", 1, 3),
            ("total", 13, 15),
            ("total", 14, 15),
        )
    ),
    *(
        ExpectedChange(
            "A refund that the provider had not accepted yet counted as sent.",
            r"/v1/events/\w+/payment-books.*",
            re.escape(field),
            before,
            today,
        )
        for field, before, today in (
            ("items[].refunded_minor", 6600, 5900),
            ("items[].left_minor", 20614, 21314),
            ("Sheet1[].Amount", "-7.0", "0.0"),
            ("[].amount_minor", "-700", "0"),
        )
    ),
    ExpectedChange(
        "the event page had the questions of the second step, and price steps that were over",
        path=r"/e/acme/devdays|/embed/\w+",
        before=lambda text: text in ("Company", "Early bird"),
        today=None,
    ),
    ExpectedChange(
        "the seller's contact and address were missing although the invoices had them",
        path="/v1/branding",
        field="address|contact",
        before="",
    ),
    ExpectedChange(
        "a link's export lacked the other dates of its order",
        path=r"/v1/registrations/(?!reg_)\w+/export",
        field=r"events\[\]",
        before=None,
    ),
    ExpectedChange(
        "seats of a cancelled registration were exported as active",
        field=r".*\bstatus",
        before="active",
        today="cancelled",
    ),
    ExpectedChange(
        "the history announced a reminder to pay to people who had paid or cancelled",
        path=".*/history",
        field=r"items\[\]",
        before=lambda item: item is not None and item.get("notice") == "payment_due",
        today=None,
    ),
    *(
        ExpectedChange(
            "a payment for a transferred ticket was listed as two", r"/v1/events/\w+/payments\b.*", *change
        )
        for change in (
            (r"items\[\]\.amount_minor", 4900, 9800),
            (r"items\[\]", lambda item: item is not None and item["name"] == "Tara Taker", None),
            ("total", 14, 13),
        )
    ),
    ExpectedChange(
        "money that the organizer had not decided about was listed as a refund by bank transfer",
        path=r".*/transfer-refunds\b.*",
        field=r"items\[\]",
        before=lambda item: item is not None and item["name"] == "Iris Iban",
        today=None,
    ),
    ExpectedChange(
        "a Swiss VAT number kept its punctuation in the XML",
        path=r".*/invoices/\d+/xml",
        field=r".*\.SpecifiedTaxRegistration\[\]\.ID\[\]\.text",
        before="CHE-123.456.788MWST",
        today="CHE123456788MWST",
    ),
    ExpectedChange(
        "Only the box office sells, not the check-in page.", r"/door/\w+/settings", "sale|most", today=None
    ),
    ExpectedChange("imports know more columns", r"/v1/events/\w+/uploads/\w+", r"fields\[\]", before=None),
    ExpectedChange("mails are in more languages", path="/v1/templates", field=r"variables\[\]\.meaning"),
    ExpectedChange("there are more kinds of mails, which know more", path="/v1/templates", before=None),
]
"""The intended changes to recorded responses, in the order of the API's topics."""


def unexplained_differences(
    before: Responses, today: Responses, expected: Sequence[ExpectedChange] = ()
) -> str:
    """Return the differences that neither `CORRECTED` nor `expected` explains, one per line."""
    lines = [
        str(difference)
        for difference in differences(before, today)
        if not any(correction.explains(difference) for correction in (*CORRECTED, *expected))
    ]
    return "\n".join(lines)
