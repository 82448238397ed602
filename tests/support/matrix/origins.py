"""The axis of origins: the ways in which an event comes to have a setting, and a sample of each setting.

The law is that all origins lead to the same stored settings. The rules, the mails and the door know nothing
else about an event's setup.
"""

import json
import re
from datetime import datetime, timedelta

from tests.support.console.forms import form_of
from tests.support.matrix.sales import shifted
from tests.support.memberships.buying import CLUB
from tests.support.platform import new_idempotency_key
from tests.support.rescheduling import TRANSFER, EventClient
from tests.support.series.series import create_weekly_series, fetch_dates, wait_for_series
from tests.support.slots import programme_item
from veltrix.domain.events.event import SETTINGS
from veltrix.domain.values import replace
from veltrix.formats.texts import STANDARD_LANGUAGES
from veltrix.foundation.web.form_merging import replacing_patch
from veltrix.pages.console.setup.event_patches import fields_of

TICKET = {"key": "std", "price": {"amount_minor": 2000}}
PLAIN = {
    "title": "Evening",
    "time_zone": "UTC",
    "starts_at": "2031-10-04T19:00",
    "ends_at": "2031-10-04T22:00",
    "pools": [{"key": "main", "capacity": 24}],
    "categories": [TICKET],
    "payment": {"at_door": True},
}
PERIOD = {"opens_at": "2031-09-01T10:00:00Z", "closes_at": "2031-10-04T18:00:00Z"}
SHIFT = timedelta(days=8, hours=6)
DAYS = [
    {"key": f"day-{n}", "starts_at": f"2031-10-0{3 + n}T19:00", "ends_at": f"2031-10-0{3 + n}T22:00"}
    for n in (1, 2)
]


def non_default_value(name):
    setting = SETTINGS[name]
    if setting.is_switch:
        return not setting.default
    return setting.most if setting.default == setting.least else setting.least


def _second_type(**fields):
    return {"categories": [TICKET, TICKET | {"key": "second"} | fields]}


FORM_SAMPLES = {
    **{name: {name: non_default_value(name)} for name in SETTINGS},
    "texts": {"description": "Bring a coat.", "venue": "Town Hall"},
    "link": {"venue": "Town Hall", "join_url": "https://meet.example.org/evening"},
    "languages": {"languages": ["de"]},
    "sale period": {"windows": [PERIOD]},
    "waitlist": {"waitlist": {"size": 9}},
    "reminders": {"reminders": [72]},
    "refund terms": {"refund_steps": [{"hours": 24, "percent": 50}]},
    "unpaid limit": {"unpaid_limit": {"network_percent": 20, "mailbox_seats": 12}},
    "bank transfer": {"payment": {"at_door": True, "transfer": TRANSFER}},
    "draw": {
        "draw": {"closes_at": "2031-09-20T12:00:00Z", "beacon": False},
        "waitlist": {"size": 9},
    },
    "programme": {"programme": [{"time": "20:00", "title": "Talk"}]},
}
"""The samples that the tab Settings can enter."""
SAMPLES = FORM_SAMPLES | {
    "holds": {"holds": {"ttl_s": 600}, "payment": None},
    "question": {"form": {"version": 2, "questions": [{"key": "diet", "label": "Diet", "kind": "text"}]}},
    "translation": {"title": {"default": "en", "values": {"en": "Evening", "de": "Abend"}}},
    "metadata": {"metadata": {"crm": "7"}},
    "days": {"days": DAYS, "ends_at": DAYS[-1]["ends_at"], **_second_type(days=["day-2"])},
    "slots": {"programme": [programme_item("entry", "19:00", "std")]},
    "room": {
        "programme": [
            programme_item(
                "lab", "19:00", "std", offsets=[0, 45, 120], exclusive=True, capacity=6, min_people=2
            )
        ]
    },
    "seats": {"hall": "[main]\nA-C: 1-8"},
    "check-in list": {"check_in_lists": [{"key": "bar", **PERIOD}]},
    "quantity discount": {"quantity_discounts": [{"min_tickets": 2, "percent": 50}]},
    "discount code": {"access_codes": [{"code": "AUTUMN", "label": "Autumn", "discount": {"percent": 20}}]},
    "locking code": {"access_codes": [{"code": "MEMBERS", **PERIOD}]},
    "single-use codes": {
        "code_batches": [{"key": "members", "label": "Members", "count": 5, "discount": {"percent": 20}}]
    },
    "locking single-use codes": {"code_batches": [{"key": "guests", "count": 5, **PERIOD}]},
    "price step": {"categories": [TICKET | PERIOD, TICKET | {"key": "late", "after": "std"}]},
    "hidden type": _second_type(hidden=True, needs_code=True, title="Press", summary="With a card"),
    "add-on": _second_type(addon_to=[], group="meal"),
    "group ticket": _second_type(admits=3, pools=["main"]),
    "chosen price": _second_type(minimum_minor=1000, worth_minor=1000),
    "tax": _second_type(tax_percent=19, tax_parts=[{"title": "Food", "amount_minor": 500, "tax_percent": 7}]),
    "type with approval": _second_type(needs_approval=True),
    "type for the evening": _second_type(entry_hours={"from": "18:00", "until": "00:00"}),
    "type for members": _second_type(membership={"list": CLUB, "per_member": 2}),
}
TICKET_FORMS = {
    "single-use codes": (
        "b",
        {"b0.label": "Members", "b0.count": "5", "b0.kind": "percent", "b0.value": "20"},
    ),
    "discount code": (
        "c",
        {"c0.code": "AUTUMN", "c0.label": "Autumn", "c0.kind": "percent", "c0.value": "20"},
    ),
}
"""The dialog and the input of the samples that are entered in the tab Tickets."""

_SERIES = ("generated", "edited_in_series", "moved_in_series")
EXCEPTIONS = {
    "belongs to one event": (("archived", "metadata"), ("copied", *_SERIES)),
    "is not possible in a series": (
        ("days", "draw", "needs_approval", "type with approval", "invited_only"),
        _SERIES,
    ),
    "keeps the time that entrants were told": (("draw",), ("moved", "postponed")),
}
"""For each reason, the samples and the origins to which the law does not apply."""
ORIGINS = ("edited", "edited_in_forms", "copied", "moved", "postponed", *_SERIES)


def origins_of(sample):
    exempt = {origin for samples, origins in EXCEPTIONS.values() if sample in samples for origin in origins}
    if sample not in FORM_SAMPLES | TICKET_FORMS:
        exempt.add("edited_in_forms")
    return [origin for origin in ORIGINS if origin not in exempt]


def earlier(body, shift=SHIFT):
    """Return the body with all its times earlier."""
    return json.loads(
        re.sub(
            r"[\d-]+T[\d:]+Z",
            lambda instant: (datetime.fromisoformat(instant[0]) - shift).isoformat(),
            json.dumps(shifted(body, -shift)),
        )
    )


class Origins:
    """Each method that is named in `ORIGINS` returns an event that has got the sample in this way."""

    def __init__(self, platform, browser, name):
        self.platform, self.browser, self.name = platform, browser, name
        self.sample = SAMPLES[name]
        self.body = PLAIN | self.sample

    async def create(self, body):
        response = await self.platform.organizer.post(
            "/v1/events", json=body | {"slug": new_idempotency_key()}
        )
        assert response.is_success, response.text
        return EventClient(self.platform, response.json()["id"])

    async def settings_of(self, event):
        """Return the stored settings, without what identifies the event or derives from its key."""
        spec = (await self.platform.ledger.event(event.id)).event.spec
        texts = [code["code"] for code in (await event.call("GET"))["access_codes"]]
        return replace(
            spec,
            slug="",
            series=None,
            form=replace(spec.form, version=0),
            draw=spec.draw and replace(spec.draw, commitment=""),
            access_codes=[
                replace(code, hash=text, encrypted=None)
                for code, text in zip(spec.access_codes, texts, strict=True)
            ],
        )

    async def edited(self):
        event = await self.create(PLAIN)
        await event.call("PATCH", **self.sample)
        return event

    async def removed(self):
        event = await self.create(self.body)
        patch = replacing_patch(self.body, PLAIN)
        await event.call(
            "PATCH", **patch | ({"form": {"version": 3, "questions": []}} if "form" in patch else {})
        )
        return event

    async def edited_in_forms(self):
        event = await self.create(PLAIN)
        if self.name in TICKET_FORMS:
            dialog, fields = TICKET_FORMS[self.name]
            await self._submit(f"{event.console}/tickets?add={dialog}", fields)
        else:
            current = fields_of(await event.call("GET"), STANDARD_LANGUAGES)
            wanted = fields_of(await (await self.create(self.body)).call("GET"), STANDARD_LANGUAGES)
            await self._submit(f"{event.console}/settings/details", dict.fromkeys(current, "") | wanted)
        return event

    async def copied(self):
        original = await self.create(earlier(self.body))
        await self._submit(
            f"{original.console}/copy", {"begins": PLAIN["starts_at"], "ends": PLAIN["ends_at"]}
        )
        return EventClient(self.platform, self.browser.page.url.path.rpartition("/")[2])

    async def moved(self, *, is_postponed=False):
        event = await self.create(earlier(self.body))
        await event.call("POST", "/open")
        if is_postponed:
            await event.call("POST", "/postpone", notify=True)
        await event.call("POST", "/reschedule", starts_at=PLAIN["starts_at"])
        return event

    async def postponed(self):
        return await self.moved(is_postponed=True)

    async def generated(self):
        return await self._second_date(earlier(self.body), PLAIN["starts_at"])

    async def edited_in_series(self):
        return await self._second_date(earlier(PLAIN), PLAIN["starts_at"], patch=earlier(self.sample))

    async def moved_in_series(self):
        start = earlier(PLAIN)["starts_at"]
        return await self._second_date(earlier(self.body, 2 * SHIFT), start, reschedule={"starts_at": start})

    async def _second_date(self, first_body, second_start, **change):
        first = await self.create(first_body)
        series = await create_weekly_series(self.platform, event=first.id, rule="", dates=[second_start])
        if change:
            body = {"event": first.id, "merge": True} | change
            (await self.platform.organizer.post(f"/v1/series/{series}/changes", json=body)).raise_for_status()
            await wait_for_series(self.platform, series)
        return EventClient(self.platform, (await fetch_dates(self.platform, series))[1]["event"])

    async def _submit(self, path, fields):
        page = await self.browser.send(form_of(await self.browser.open(path)) | fields)
        assert self.browser.page.is_success, page
