"""Defines the screenshots in the manual and the README: the page, the steps to perform, and the area to
capture.
"""

from __future__ import annotations

from dataclasses import dataclass

from tests.support.paths import ROOT

FOLDER = ROOT / "docs" / "pictures"
BYTES_MAX = 50_000
PHONE_WIDTH = 390
DIALOG = "dialog[open]"
WITH_HEADER = "header.top, main"
WITH_TABS = "header.top .heading, main"


@dataclass(frozen=True)
class Follow:
    """A click on a button or link that leads to another page."""

    label: str


Step = str | Follow | dict[str, str]
"""The label of a button or link to click, or values for fields by their labels.

A line break at the end of a value presses Enter. A single space presses the space bar, which ticks a choice.
"""


@dataclass(frozen=True)
class Scene:
    """The definition of one screenshot.

    `path` and the values in `steps` may use placeholders that `data.fill` returns, such as `$concert`. The
    screenshot covers all elements that match the CSS selector `part`, and is cut off at `height_max`.
    """

    path: str
    steps: tuple[Step, ...] = ()
    part: str = WITH_TABS
    width: int = 1000
    height_max: int = 900


NEW_EVENT = {
    "Name": "Jazz in the Boathouse",
    "Starts": "2031-09-12T19:30",
    "Ends": "2031-09-12T22:00",
    "Where": "Old Boathouse",
    "Seats": "120",
    "Ticket price (EUR)": "18",
}
APPOINTMENTS = {
    "Name": "Parents’ evening",
    "Day": "2031-09-18",
    "Times": "16:00-18:00",
    "Rooms or hosts (optional)": "Mathematics, Room 12\nEnglish, Room 14\nBiology, Room 21",
}
PERFORMANCES = {
    "Name": "The Tempest",
    "Date 1": "2031-10-10T19:30",
    "Date 2": "2031-10-11T19:30",
    "Rows": "8",
    "Seats each": "16",
    "Ticket price (EUR)": "24",
}
TOURS = {
    "Name": "Old town walk",
    "Sat": " ",
    "Times": "11:00, 14:00",
    "Starting": "2031-06-07",
    "Ticket price (EUR)": "15",
}
COURSE = {
    "Name": "Summer circus camp",
    "Starts": "2031-08-04T09:00",
    "Ends": "2031-08-08T16:00",
    "Seats": "24",
    "Price for the whole course (EUR)": "180",
}
NEW_OF_KIND = "/console/events/new?kind="
CREATE = Follow("Create draft")
INVITATION = {
    "E-mail addresses": "Nora Lind <nora@example.org>\nOskar Meier <oskar@example.org>",
    "Personal message (optional)": "We would love to have you with us.",
}
MESSAGE = {
    "Subject": "Bring a blanket",
    "Message": "Hello {{ name }},\n\nthe evening will be dry but cool. The gates open at six.",
}
DRAW = {"Time of the draw": "2031-07-01T18:00"}
MAIL_ACCOUNT = {"Sender address": "tickets@example.org", "SMTP server": "smtp.example.org"}

SCENES = {
    "console": Scene("$concert", part=WITH_HEADER, width=1200, height_max=844),
    "event": Scene("/e/acme/river-night", part="html", width=PHONE_WIDTH, height_max=844),
    "new-event": Scene("/console/events/new", ({"Paid": " "}, NEW_EVENT), "main", height_max=940),
    "checklist": Scene("$draft"),
    "tickets": Scene("$concert/tickets"),
    "people": Scene("$concert/people?payment=due", height_max=565),
    "order": Scene("$order", part="main"),
    "applications": Scene("$forum/guests"),
    "invite": Scene("$forum/guests", ("Invite", INVITATION), DIALOG),
    "payment-account": Scene("/console/payment-account"),
    "finances": Scene("/console/finances", part="main", height_max=488),
    "refund-terms": Scene("$concert/settings", ("Change: Refunds",), DIALOG),
    "bank-refunds": Scene("$concert/payments/refunds", part="main"),
    "invoices": Scene("/console/invoices"),
    "books": Scene("/console/finances/books", part="main"),
    "days": Scene("$course/days", ("More: Thursday 12\u00a0June",)),
    "series": Scene("$series"),
    "check-in": Scene("$concert/door", ("More: Main gate", "Show link and QR code"), DIALOG),
    "message": Scene("$concert/messages/new", (MESSAGE,), "main"),
    "mail-account": Scene(
        "/console/branding", ("Change: Mail account", "Use your own mail account", MAIL_ACCOUNT), DIALOG
    ),
    "plan": Scene("$concert/plan?people=20000", part="main", height_max=772),
    "unpaid-limit": Scene("$concert/settings/advanced", ("Change: Unpaid tickets",), DIALOG),
    "draw": Scene("$draft/settings/advanced", ("Change: Allocation", {"Draw": " "}, DRAW), DIALOG),
    "team": Scene("/console/team", height_max=492),
    "new-appointments": Scene(NEW_OF_KIND + "appointments", (APPOINTMENTS,), "#new"),
    "new-performances": Scene(NEW_OF_KIND + "performances", (PERFORMANCES,), "#new"),
    "new-course": Scene(NEW_OF_KIND + "course", (COURSE,), "#new"),
    "new-tours": Scene(NEW_OF_KIND + "tours", (TOURS,), "#new"),
    "schedule": Scene(NEW_OF_KIND + "appointments", (APPOINTMENTS, CREATE, Follow("Schedule"))),
    "seats": Scene(NEW_OF_KIND + "performances", (PERFORMANCES, CREATE, Follow("Seats"))),
    "door": Scene(
        "$door",
        ({"Your name": "Ben"}, "Start", {"Ticket code or name": "$ticket\n"}),
        ".result",
        PHONE_WIDTH,
        844,
    ),
}
