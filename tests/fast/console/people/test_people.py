"""People of an event on pages: finding, changing and adding them, and recording their payments."""

import re

import pytest

from tests.support.clock import wall_clock
from tests.support.console.browsing import a_console
from tests.support.console.jobs import figures, finished
from tests.support.house import local_today, person
from tests.support.invoices.business import SELLER, TAXED, paid
from tests.support.registrations.history import mail
from veltrix.console.common.sessions import Profile, SignIns
from veltrix.console.people.person_dialogs import DIALOGS
from veltrix.domain.facts import FactKind
from veltrix.domain.notices import addressees
from veltrix.ports.members import Role
from veltrix.ports.notification.notices import BOOKED_TOGETHER, NoticeStatus, Result
from veltrix.texts import CONSOLE_LANGUAGES, texts


async def an_event(house):
    """An open event whose tickets cost money."""
    return await house.open_event(
        pools=[{"key": "main", "capacity": 9}],
        categories=[
            {"key": key, "title": key, "pools": ["main"], "price": {"amount_minor": cents, "currency": "EUR"}}
            for key, cents in (("std", 5000), ("vip", 9000))
        ],
        payment={"at_door": True},
    )  # fmt: skip


async def test_a_half_remembered_name_leads_to_everything_about_a_person():
    """Search, open, correct, take money, change the ticket, cancel."""
    async with a_console() as (house, _, browser):
        event = await an_event(house)
        for name in ("Zoë Müller", "Bo <b>Bold</b>"):
            await house.register(event, person("x") | {"contact": {"name": name, "email": "x@example.org"}})
        ada = await browser()
        assert "Bo &lt;b&gt;Bold" in await ada.open(f"/console/events/{event}/people")
        text = await ada.open(f"/console/events/{event}/people?q=mueller&status=confirmed")
        (path,) = re.findall(rf'href="(/console/events/{event}/people/reg_\w+)"', text)
        text = await ada.open(path)
        assert "Zoë Müller" in text
        assert "€50.00" in text
        for fields, shown in (
            ({"action": "edit", "name": "Zoë Meier"}, "Zoë Meier"),
            ({"action": "move", "seat": "1", "category": "vip"}, "€90.00"),
            ({"action": "paid", "amount": "90,00"}, "recorded by hand"),
            ({"action": "paid", "amount": "20", "refund": "1"}, "\N{MINUS SIGN}€20.00"),
            ({"action": "cancel"}, ">cancelled<"),
        ):
            assert shown in await ada.send(fields, path), fields
            assert ada.page.url.query == b"done=saved", fields
        text = await ada.send({"action": "paid", "amount": "much"}, path)
        assert ada.page.status_code == 422
        assert re.search(r'aria-invalid="true"[^>]* value="much"', text)
        assert "is not an amount: write it like 12.50" in text


@pytest.mark.parametrize(
    ("currency", "minor"), [("EUR", 125000), ("GBP", 2500), ("CHF", 125000), ("JPY", 2500), ("KWD", 1250)]
)
async def test_the_amount_that_the_page_suggests_is_recorded(currency, minor):
    """In every currency and language, and above a thousand."""
    async with a_console() as (house, _, browser):
        event = await house.open_event(
            categories=[{"key": "std", "price": {"amount_minor": minor, "currency": currency}}],
            payment={"at_door": True},
        )
        ada = await browser()
        for language in CONSOLE_LANGUAGES:
            made = (await house.register(event, person(language))).json()["registration"]["id"]
            path = f"/console/events/{event}/people/{made}?lang={language}"
            await ada.open(f"{path}&open=paid")
            (suggested,) = re.findall(r'<input id="amount"[^>]* value="([^"]*)"', ada.page.text)
            await ada.send({"action": "paid", "amount": suggested}, path)
            payment = (await house.organizer.get(f"/v1/registrations/{made}")).json()["registration"][
                "payment"
            ]
            assert payment["paid_minor"] == minor


async def test_a_registration_is_only_shown_in_its_event():
    """An address with another event is a mistake."""
    async with a_console() as (house, _, browser):
        first, second = await an_event(house), await house.open_event(slug="second")
        made = (await house.register(first)).json()["registration"]["id"]
        ada = await browser()
        await ada.open(f"/console/events/{second}/people/{made}")
        assert ada.page.status_code == 404


async def test_somebody_is_added_by_hand():
    """Mistakes are shown at their fields; then the new person's page opens."""
    async with a_console() as (house, _, browser):
        event = await an_event(house)
        ada = await browser()
        path = f"/console/events/{event}/add"
        await ada.open(path)
        text = await ada.send({"name": "Grace Hopper", "email": "grace", "category": "vip"})
        assert re.findall(r'<input id="(\w+)"[^>]*aria-invalid="true"', text) == ["email"]
        text = await ada.send({"name": "Grace Hopper", "email": "grace@example.org", "category": "vip"})
        assert "/people/reg_" in ada.page.url.path
        assert "Grace Hopper" in text


async def test_a_bank_file_is_recorded_once():
    """Payments are found by reference; the same file again changes nothing."""
    async with a_console() as (house, _, browser):
        event = await an_event(house)
        made = (await house.register(event)).json()["registration"]
        content = f"Date,Amount,Purpose\n2031-01-02,50.00,{made['payment']['reference']}\n".encode()
        ada = await browser()
        path = f"/console/events/{event}/files"
        fields = dict(re.findall(r'name="(csrf|key)" value="([^"]+)"', await ada.open(path)))
        for shown in ("recorded</a>", "already recorded</a>"):
            answer = await ada.client.post(
                path,
                data=fields | {"action": "record", "kind": "payments"},
                files={"file": ("bank.csv", content)},
            )
            assert shown in answer.text


async def test_a_payment_without_a_reference_is_named():
    """The bank's file has it, but nobody knows whose it is."""
    async with a_console() as (house, _, browser):
        event = await house.open_event(payment={"at_door": True})
        ada = await browser()
        path = f"/console/events/{event}/files"
        fields = dict(re.findall(r'name="(csrf|key)" value="([^"]+)"', await ada.open(path)))
        bank = b"Date,Amount,Purpose\n2031-01-02,50.00,Thanks\n"
        answer = await ada.client.post(
            path, data=fields | {"action": "record", "kind": "payments"}, files={"file": ("a.csv", bank)}
        )
        assert "Answer questions" in answer.text


async def test_viewers_see_people_but_change_nothing():
    """Their pages have no forms, and a form that is sent anyway is refused."""
    async with a_console() as (house, _, browser):
        event = await an_event(house)
        made = (await house.register(event)).json()["registration"]["id"]
        bob = await browser(Role.VIEWER)
        path = f"/console/events/{event}/people/{made}"
        text = await bob.open(path)
        assert "Ada" in text
        assert 'name="action"' not in text
        (csrf,) = set(re.findall(r'name="csrf" value="([^"]+)"', await bob.open("/console/account")))
        await bob.send({"action": "cancel", "csrf": csrf}, path)
        assert bob.page.status_code == 403


async def test_the_history_shows_no_ids_of_members_without_a_name(monkeypatch):
    """Members who were invited by a command have none."""
    monkeypatch.setattr(SignIns, "profile", lambda *_: Profile("", ""))
    async with a_console() as (house, _, browser):
        event = await an_event(house)
        made = (await house.register(event, person())).json()["registration"]["id"]
        ada = await browser()
        path = f"/console/events/{event}/people/{made}"
        await ada.open(path)
        text = await ada.send({"action": "edit", "name": "Zoë"}, path)
        assert "by the organizer" in text
        assert "mem_" not in text


async def test_everything_about_a_person_is_changed_on_their_page():
    """Details, extras, note and tags, tickets again, and another holder; the history has it all."""
    async with a_console() as (house, _, browser):
        event = await house.open_event(
            pools=[{"key": "main", "capacity": 9}],
            categories=[
                {"key": "std", "title": "Standard"},
                {"key": "dinner", "title": "Dinner", "addon_to": []},
            ],
            form={
                "questions": [
                    {
                        "key": "days",
                        "label": "Days",
                        "kind": "multiple",
                        "choices": {"sat": "Sat", "sun": "Sun"},
                    },
                    {"key": "age", "label": "Age", "kind": "number"},
                    {"key": "news", "label": "News", "kind": "boolean"},
                    {"key": "size", "label": "Size", "scope": "seat"},
                ]
            },
        )
        made = (await house.register(event, person(answers={"age": 7, "days": ["sat"]}))).json()[
            "registration"
        ]["id"]
        ada = await browser()
        path = f"/console/events/{event}/people/{made}"
        await ada.open(path)
        form = {"answer.days": "", "answer.age": "7", "answer.news": ""}
        for fields, shown in (
            (
                {
                    "action": "edit",
                    "name": "Ada King",
                    **form,
                    "answer.days.sun": "1",
                    "answer.news": "true",
                    "1.name": "Guest",
                    "1.answer.size": "M",
                },
                "Size: M",
            ),
            ({"action": "addons", "seat": "1", "category": "dinner"}, "<b>Dinner</b>"),
            ({"action": "edit", "answer.age": "8"}, "Guest"),
            ({"action": "note", "text": "Late <b>", "tags": "vip, press,"}, "Late &lt;b&gt;"),
            ({"action": "tickets"}, "on their way"),
            ({"action": "transfer", "name": "Bo", "email": "bo@example.org", "seat": ""}, "Bo"),
        ):
            assert shown in await ada.send(fields, path), fields
            assert ada.page.status_code == 200, fields
        for kind in ("Details changed", "Extra added", "Note changed", "Passed on", "The owner"):
            assert kind in ada.page.text, kind
        (row,) = (await house.organizer.get(f"/v1/events/{event}/registrations?tag=vip")).json()["items"]
        assert row["contact"]["name"] == "Bo"
        text = await ada.open(f"/console/events/{event}/people?tag=vip&answer=age:")
        assert 'href="?tag=press&amp;answer=age%3A"' in text
        text = await ada.send({"action": "edit", "name": "Bo", "answer.age": "old"}, path)
        assert ada.page.status_code == 422
        assert 'class="error"' in text
        assert 'value="old"' in text, "what was typed is still there"
        version = (await house.organizer.get(f"/v1/registrations/{made}")).json()["registration"]["version"]
        text = await ada.send({"action": "edit", "name": "Bo"}, path)
        assert (await house.organizer.get(f"/v1/registrations/{made}")).json()["registration"][
            "version"
        ] == version


async def test_every_change_has_a_name():
    """In each language, as the audit log shows it. So has everything that a history can have."""
    async with a_console() as (house, _, browser):
        recorded = {
            each.name
            for endpoint in house.service.app.paths.endpoints
            for each in endpoint.operations.values()
            if each.handler.__qualname__.startswith("AuditLog.wrap_operation")
        }
        assert "createEvent" in recorded
        for language in CONSOLE_LANGUAGES:
            words = texts(language, "console")
            assert recorded - words["changes"].keys() == set(), language
            assert {each for each in FactKind if each.startswith(("reg", "seat"))} <= words["happened"].keys()
        ada = await browser()
        event = await house.open_event()
        text = await ada.open("/console/changes?by=key&operation=openEvent")
        assert f'href="/console/events/{event}"' in text
        assert "Event created</strong>" not in text


async def test_equal_tickets_are_counted():
    """A family's row says how many they have."""
    async with a_console() as (house, _, browser):
        event = await house.open_event()
        await house.register(event, person(seats=3))
        owner = await browser(Role.OWNER)
        text = await owner.open(f"/console/events/{event}/people")
        assert "3 × " in text


async def test_harmful_buttons_say_whom_they_concern_and_ask():
    """Nothing happens before the answer, and opening the way back changes nothing."""
    async with a_console() as (house, _, browser):
        event = await an_event(house)
        guest = {"category": "std", "attendee": {"name": "Bo", "email": "bo@example.org"}}
        made = await house.register(event, person("Ada") | {"seats": [{"category": "std"}, guest]})
        path = f"/console/events/{event}/people/{made.json()['registration']['id']}"
        ada = await browser()
        await ada.open(path)
        form = ada.hidden() | {"action": "cancel", "seat": "1"}
        asked = await ada.client.post(path, data=form)
        assert (asked.status_code, 'href="' + path in asked.text) == (200, True)
        assert "Cancel ticket" in await ada.open(path)
        await ada.send({"action": "cancel", "seat": "1"}, path)
        assert ada.asked.startswith("Cancel this ticket of Ada? 1 person gets an e-mail.")
        await ada.send({"action": "cancel"}, path)
        assert ada.asked.startswith("Cancel the order of Ada? 2 people get an e-mail.")
        await ada.send({"action": "note", "text": "calls back"}, path)
        assert not ada.asked


async def test_a_list_is_imported_with_what_it_lacks():
    """Answers that are missing and dates with two meanings are asked for; the preview counts the mails."""
    questions = [
        {"key": "rules", "label": "House rules", "kind": "consent", "required": True},
        {"key": "born", "label": "Born", "kind": "date"},
    ]
    async with a_console() as (house, _, browser):
        event = await house.open_event(form={"questions": questions})
        ada = await browser()
        content = b"Name,E-Mail,Born,Remark\nAda,a@example.org,10/3/1990,needs a wheelchair place\n"
        upload = await house.organizer.post(
            f"/v1/events/{event}/uploads", content=content, headers={"content-type": "text/csv"}
        )
        path = f"/console/events/{event}/lists/{upload.json()['id']}"
        shown = await ada.open(path)
        assert 'name="incomplete" value="1" checked' in shown
        chosen = {"column.A": "name", "column.B": "email", "column.C": "answers.born", "column.D": "metadata"}
        chosen |= {"category": "std", "incomplete": "1"}
        await ada.send(chosen, path)
        assert ada.page.status_code == 422
        assert 'id="dates" name="dates" aria-invalid="true"' in ada.page.text
        shown = await ada.send(chosen | {"dates": "month_first"}, path)
        words = texts("en", "console")["jobs"]
        assert words["mail"].format(count=1) in shown
        assert "House rules" in shown or "Please answer this question." in shown
        await ada.send({"action": "begin", "mail": ""})
        await finished(ada)
        found = (await house.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert found[0]["answers"] == {"born": "1990-10-03"}
        assert "needs a wheelchair place" in await ada.open(
            f"/console/events/{event}/people/{found[0]['id']}"
        )


@pytest.mark.parametrize(
    ("payment", "said"),
    [
        ({"online": {}, "at_door": True}, "reserved for 30 minutes"),
        ({"transfer": {"account_holder": "Acme", "iban": "DE02120300000000202051", "days": 9}}, "for 9 days"),
    ],
)
async def test_the_preview_of_an_import_says_how_long_tickets_are_reserved(payment, said):
    """People who paid elsewhere would lose them unless the organizer records that."""
    async with a_console() as (house, _, browser):
        tickets = [{"key": "std", "title": "Standard", "price": {"amount_minor": 900, "currency": "EUR"}}]
        await house.adopted()
        event, ada = await house.open_event(payment=payment, categories=tickets), await browser()
        content, headers = b"Name,E-Mail\nAda,a@example.org\n", {"content-type": "text/csv"}
        upload = await house.organizer.post(f"/v1/events/{event}/uploads", content=content, headers=headers)
        path = f"/console/events/{event}/lists/{upload.json()['id']}"
        await ada.open(path)
        assert said in await ada.send({"column.A": "name", "column.B": "email", "category": "std"}, path)


async def test_an_export_of_another_product_is_previewed():
    """Unknown tickets are asked for. The preview has everybody, and no mail is chosen."""
    async with a_console() as (house, _, browser):
        tickets = [{"key": "std", "title": "Standard", "price": {"amount_minor": 900, "currency": "EUR"}}]
        await house.adopted()
        event, ada = await house.open_event(payment={"online": {}}, categories=tickets), await browser()
        content = (
            b"name,email,approval_status,ticket_name,amount\nIna Berg,ina@example.org,approved,Early,$7.00\n"
            b"Tom Wolf,tom@example.org,declined,Early,\n"
        )
        headers = {"content-type": "text/csv"}
        upload = await house.organizer.post(f"/v1/events/{event}/uploads", content=content, headers=headers)
        path = f"/console/events/{event}/lists/{upload.json()['id']}"
        shown = await ada.open(path)
        assert 'name="ticket.D.0"' in shown
        assert 'value="pay_later" checked' in shown
        chosen = {f"column.{column['column']}": column["field"] for column in upload.json()["columns"]}
        shown = await ada.send(chosen | {"ticket.D.0": "std", "arrangement": "pay_later"}, path)
        assert all(text in shown for text in ("Ina Berg", "Paid elsewhere $7.00", "Tom Wolf", "declined"))
        assert "again=cancelled" not in shown
        assert "reserved for" not in shown
        assert 'name="mail" value="1">' in shown
        await ada.send({"action": "begin"})
        await finished(ada)
        assert "Left out" in ada.page.text and "Not possible" not in ada.page.text
        (job,) = (await house.organizer.get("/v1/jobs")).json()["items"]
        assert job["order"]["quiet"] is True
        (ina,) = (await house.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert "Paid elsewhere" in await ada.open(f"/console/events/{event}/people/{ina['id']}")


async def test_somebody_is_added_with_answers():
    """The form has the questions, so a required one is no dead end."""
    questions = [
        {"key": "rules", "label": "House rules", "kind": "consent", "required": True},
        {"key": "land", "label": "Country", "kind": "country", "scope": "seat"},
    ]
    async with a_console() as (house, _, browser):
        event = await house.open_event(form={"questions": questions})
        ada, path = await browser(), f"/console/events/{event}/add"
        await ada.open(path)
        who = {"name": "Bo", "email": "bo@example.org", "category": "std", "1.answer.land": "DE"}
        shown = await ada.send(who, path)
        assert ada.page.status_code == 422
        assert "Please answer this question." in shown
        await ada.send(who | {"answer.rules": "true"}, path)
        (made,) = (await house.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert (made["answers"], made["seats"][0]["answers"]) == ({"rules": True}, {"land": "DE"})


async def test_somebody_is_added_with_extras():
    """What the form has is what they get."""
    async with a_console() as (house, _, browser):
        categories = [{"key": "std"}, {"key": "dinner", "addon_to": []}, {"key": "tour", "addon_to": []}]
        event = await house.open_event(categories=categories, pools=[{"key": "main", "capacity": 9}])
        ada, path = await browser(), f"/console/events/{event}/add"
        await ada.open(path)
        await ada.send(
            {"name": "Bo", "email": "bo@example.org", "category": "std", "addon.dinner": "1"}, path
        )
        (made,) = (await house.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert [seat["category"] for seat in made["seats"]] == ["std", "dinner"]


async def test_two_people_who_correct_somebody_keep_both_changes():
    """Of names and answers, and of notes."""
    async with a_console() as (house, _, browser):
        event = await house.open_event(form={"questions": [{"key": "diet", "label": "Diet"}]})
        made = (await house.register(event, person("Ada", answers={"diet": "none"}))).json()["registration"][
            "id"
        ]
        path = f"/console/events/{event}/people/{made}"
        ada = await browser()
        forms = {}
        for action in ("edit", "note"):
            page = await ada.open(f"{path}?open={action}")
            form = next(each for each in page.split("<form")[1:] if f'value="{action}"' in each)
            forms[action] = dict(re.findall(r'<input type="hidden" name="([^"]+)" value="([^"]*)"', form))
        await house.organizer.patch(f"/v1/registrations/{made}", json={"contact": {"name": "Ada King"}})
        await house.organizer.patch(
            f"/v1/registrations/{made}/note", json={"text": "Called", "tags": ["press"]}
        )
        sent = forms["edit"] | {"action": "edit", "name": "Ada", "answer.diet": "vegan"}
        await ada.send(sent, path)
        assert ada.page.status_code == 200
        view = (await house.organizer.get(f"/v1/registrations/{made}")).json()
        assert (view["contact"]["name"], view["answers"]) == ("Ada King", {"diet": "vegan"})
        shown = await ada.send(forms["note"] | {"action": "note", "text": "Wrote", "tags": ""}, path)
        assert ada.page.status_code == 412
        assert "Called" in shown
        note = (await house.organizer.get(f"/v1/registrations/{made}/note")).json()
        assert (note["text"], note["tags"]) == ("Called", ["press"])


async def test_one_press_filters_people_and_says_how_many():
    """Cancelled people are apart. A search finds everybody."""
    async with a_console() as (house, _, browser):
        event = await an_event(house)
        ids = {}
        for name, category in (("Ada", "std"), ("Bo", "vip"), ("Cleo", "vip")):
            made = await house.register(event, person(name, category=category))
            ids[name] = made.json()["registration"]["id"]
        await house.organizer.post(f"/v1/registrations/{ids['Cleo']}/cancel")
        await house.organizer.post(f"/v1/registrations/{ids['Ada']}/payments", json={"amount_minor": 5000})
        ada, path = await browser(), f"/console/events/{event}/people"

        def shown():
            return [name for name in ids if f">{name}</b>" in ada.page.text]

        filters = re.findall(r'<a href="(\?[^"]+)"[^>]*>([^<]+) (\d+)<', await ada.open(path))
        assert shown() == ["Ada", "Bo"]
        people = {name: int(number) for _, name, number in filters}
        assert people == {"Everybody": 2, "Unpaid": 1, "std": 1, "vip": 1, "Cancelled": 1}
        for query, name, number in filters:
            await ada.open(path + query.replace("&amp;", "&"))
            assert len(shown()) == int(number), name
            assert f'aria-current="page">{name} ' in ada.page.text
        await ada.open(f"{path}?q=cleo")
        assert shown() == ["Cleo"]


async def test_the_chosen_are_written_to_and_marked_as_paid():
    """Whoever is ticked; everybody of the filter if nobody is."""
    async with a_console() as (house, _, browser):
        event = await an_event(house)
        ids = [
            (await house.register(event, person(name))).json()["registration"]["id"] for name in ("Ada", "Bo")
        ]
        ada, path = await browser(), f"/console/events/{event}/people"
        for ticked, people in (({}, 2), ({f"chosen.{ids[0]}": "1"}, 1)):
            await ada.open(path)
            await ada.send(ticked | {"action": "write"}, path)
            assert ada.page.url.path.endswith("/messages/new")
            await ada.open(path)
            await ada.send(ticked | {"action": "paid"}, path)
            assert "/jobs/" in ada.page.url.path, "the preview, without choosing the action again"
            job = (await house.organizer.get(f"/v1/jobs/{ada.page.url.path.rpartition('/')[2]}")).json()
            assert (job["order"]["action"], job["total"], job["begun"]) == ("confirm", people, False)
            await ada.open(path)
            await ada.send(ticked | {"action": "download"}, path)
            assert ada.page.content.startswith(b"PK"), "a workbook"


async def test_a_page_begins_with_what_is_wrong_and_its_ways_out():
    """Money that is missing or too much, and a second registration of the same person."""
    transfer = {"account_holder": "Acme", "iban": "DE89370400440532013000", "days": 14}
    async with a_console() as (house, _, browser):
        event = await house.open_event(payment={"transfer": transfer})
        made = (await house.register(event)).json()["registration"]["id"]
        ada, path = await browser(), f"/console/events/{event}/people/{made}"
        text = await ada.open(path)
        assert "€25 has not arrived yet." in text
        assert f'href="{path}?open=paid"' in text
        assert "They get an e-mail" in await ada.open(f"{path}?open=paid")
        await house.organizer.post(f"/v1/registrations/{made}/payments", json={"amount_minor": 2000})
        assert "€5 is missing.</b> €20 of €25 arrived." in await ada.open(path)
        text = await ada.send({"action": "remind"}, path)
        assert ada.asked.startswith("Remind Ada of the payment? 1 person gets an e-mail.")
        (message,) = (await house.organizer.get(f"/v1/events/{event}/messages")).json()["items"]
        assert "€5 " in message["texts"]["en"]["text"]
        assert message["to"] == {"registrations": made}
        text = await ada.send({"action": "enough"}, path)
        assert ada.asked.startswith("Waive €5 for Ada? 1 person gets an e-mail. The price is reduced")
        assert "is missing" not in text
        await house.register(event)
        text = await ada.open(path)
        assert "This address has more than one order." in text
        await ada.send({"action": "cancel"}, path)
        text = await ada.open(path)
        assert "Refund €20, or keep it?" in text
        (amount,) = re.findall(r'name="amount" value="([^"]+)">\s*<input type="hidden" name="refund"', text)
        text = await ada.send({"action": "paid", "amount": amount, "refund": "1"}, path)
        assert "to refund" not in text and "or keep it" not in text


async def test_what_was_not_paid_at_the_door_is_asked_for_afterwards(monkeypatch):
    """Until the event is over, nothing is wrong with it."""
    async with a_console() as (house, _, browser):
        event = await an_event(house)
        made = (await house.register(event)).json()["registration"]["id"]
        ada, path = await browser(), f"/console/events/{event}/people/{made}"
        assert "Send a reminder" not in await ada.open(path)
        ends_ms = (await house.service.base.event_cache.latest(event)).event.spec.ends_ms()
        wall_clock.freeze(ends_ms)
        ada = await browser()
        assert "Send a reminder" in await ada.open(path)
        await ada.send({"action": "remind"}, path)
        (message,) = (await house.organizer.get(f"/v1/events/{event}/messages")).json()["items"]
        assert "€50 " in message["texts"]["en"]["text"]


async def test_a_refund_is_not_owed_again():
    """What goes back of tickets that stay lowers their price. It does not if the payment was a mistake."""
    async with a_console() as (house, _, browser):
        event = await an_event(house)
        made = (await house.register(event, person("Ada"))).json()["registration"]["id"]
        ada, path = await browser(), f"/console/events/{event}/people/{made}"
        back = {"action": "paid", "amount": "20", "refund": "1"}

        async def owed():
            view = (await house.organizer.get(f"/v1/registrations/{made}")).json()["registration"]["payment"]
            return view["total_minor"], view["due_minor"]

        await ada.open(path)
        await ada.send({"action": "paid", "amount": "50"}, path)
        await ada.send(back | {"sure": ""}, path)
        assert await owed() == (5000, 2000)
        await ada.send({"action": "paid", "amount": "20"}, path)
        await ada.open(path)
        page = await ada.client.post(path, data=ada.hidden() | back)
        assert 'name="cost_less" value="1" checked' in page.text
        text = await ada.send(back | {"cost_less": "1"}, path)
        assert await owed() == (3000, 0)
        assert "is missing" not in text
        await ada.send({"action": "cancel"}, path)
        page = await ada.client.post(path, data=ada.hidden() | back)
        assert "cost_less" not in page.text


async def test_the_rest_of_a_cancelled_ticket_can_be_kept():
    """Such as a fee. Then nothing is to be given back any more."""
    async with a_console() as (house, _, browser):
        event = await an_event(house)
        made = (await house.register(event, person("Ada"))).json()["registration"]["id"]
        ada, path = await browser(), f"/console/events/{event}/people/{made}"
        await ada.open(path)
        await ada.send({"action": "paid", "amount": "50"}, path)
        await ada.send({"action": "cancel"}, path)
        text = await ada.send({"action": "paid", "amount": "45", "refund": "1"}, path)
        assert "Refund €5, or keep it?" in text
        assert 'value="keep"' in text
        text = await ada.send({"action": "keep", "amount": "5.00"}, path)
        assert ada.asked.startswith("Keep €5 of what Ada paid? 1 person gets an e-mail.")
        assert "to refund" not in text and "or keep it" not in text


async def test_somebody_gets_a_copy_of_their_data_and_is_erased():
    """The copy is a page to read, or a file for programs. Then nobody knows who it was."""
    async with a_console() as (house, _, browser):
        event = await house.open_event(form={"questions": [{"key": "diet", "label": "Diet"}]})
        made = (await house.register(event, person("Ada", answers={"diet": "vegan"}))).json()["registration"]
        ada, path = await browser(), f"/console/events/{event}/people/{made['id']}"
        text = await ada.open(f"{path}/data")
        for part in ("ada@example.org", "<dt>Diet</dt>", "vegan", "Standard"):
            assert part in text, part
        await ada.open(f"{path}/data?format=json")
        assert ada.page.json()["events"][0]["registrations"][0]["answers"] == {"diet": "vegan"}
        await ada.open(path)
        text = await ada.send({"action": "erase"}, path)
        assert ada.asked.startswith("Erase the data of Ada?")
        assert "The data is erased." in text
        assert "ada@example.org" not in text


async def test_nobody_is_erased_unaware_of_their_money():
    """The question says the sum. Afterwards the page says which invoices the law wants, and until when."""
    async with a_console() as (house, _, browser):
        await house.adopted()
        await house.organizer.put("/v1/invoice-details", json=SELLER)
        event = await house.open_event(**TAXED)
        made = (await house.register(event, person("Ada") | {"invoice": {}})).json()["registration"]
        await paid(house, made["id"], 21900)
        ada, path = await browser(), f"/console/events/{event}/people/{made['id']}"
        await ada.open(path)
        text = await ada.send({"action": "erase"}, path)
        assert ada.asked.startswith("Erase the data of Ada, who is owed €100?")
        assert f"PARTY-0001 until 31 December {local_today().year + 8}." in text.replace("\xa0", " ")


async def test_whoever_cancels_a_paid_ticket_reads_what_was_paid():
    """Before they press the button."""
    async with a_console() as (house, _, browser):
        event = await house.open_event(**TAXED)
        made = (await house.register(event, person("Ada"))).json()["registration"]
        await paid(house, made["id"], 11900)
        ada, path = await browser(), f"/console/events/{event}/people/{made['id']}"
        await ada.open(path)
        await ada.send({"action": "cancel"}, path)
        assert "€119 was paid. Your refund policy applies" in ada.asked


async def test_a_wrong_address_is_corrected_and_not_passed_on():
    """The same person goes on under the right one. What went to the wrong one stops working."""
    async with a_console() as (house, _, browser):
        event = await house.open_event(one_per_email=True)
        made = (await house.register(event, person("Hildegard"))).json()
        ada, path = await browser(), f"/console/events/{event}/people/{made['registration']['id']}"
        await ada.open(path)
        text = await ada.send({"action": "edit", "name": "Hildegard", "email": "hilde@"}, path)
        assert 'value="hilde@"' in text
        assert ada.page.status_code == 422
        text = await ada.send({"action": "edit", "name": "Hildegard", "email": "hilde@example.org"}, path)
        assert "hilde@example.org" in text
        assert "Address corrected" in text
        assert "Passed on" not in text
        assert (await house.public.get(f"/v1/registrations/{made['link']}")).status_code == 410
        facts = await house.ledger.facts(0, 0, 100)
        (told,) = addressees(facts[-1].fact)
        assert (told.kind, told.recipient) == ("confirmed", facts[-1].fact.registration.person)
        again = await house.register(event, person("Hildegard"))
        assert again.status_code == 201, "the wrong address is free again"


async def test_a_ticket_is_added_to_a_registration():
    """It costs what it costs, and is refused where nothing is free."""
    async with a_console() as (house, _, browser):
        event = await house.open_event(payment={"at_door": True}, pools=[{"key": "main", "capacity": 2}])
        made = (await house.register(event)).json()["registration"]["id"]
        ada, path = await browser(), f"/console/events/{event}/people/{made}"
        await ada.open(path)
        text = await ada.send({"action": "seats", "category": "vip"}, path)
        assert "€124.00" in text
        assert "Ticket added" in text
        await ada.send({"action": "seats", "category": "std"}, path)
        assert ada.page.status_code == 409


async def test_a_workshop_that_does_not_take_place_ends_on_a_page():
    """The page says how many people it concerns, the preview how much money goes back."""
    async with a_console() as (house, _, browser):
        price = {"amount_minor": 3000, "currency": "EUR"}
        categories = [{"key": "std"}, {"key": "rust", "title": "Rust", "addon_to": [], "price": price}]
        event = await house.open_event(categories=categories, payment={"at_door": True})
        made = await house.register(
            event, person("Ada") | {"seats": [{"category": "std", "addons": ["rust"]}]}
        )
        ada_id = made.json()["registration"]["id"]
        await house.organizer.post(f"/v1/registrations/{ada_id}/payments", json={"amount_minor": 3000})
        owner = await browser()
        text = await owner.open(f"/console/events/{event}/people")
        text = await owner.open(re.search(r'href="([^"]+/actions\?action=end_tickets)"', text)[1])
        assert f"/console/events/{event}/tickets/rust/end" in text
        assert 'name="action"' not in text.partition('class="dialog')[2], (
            "cancelling registrations is another matter"
        )
        text = await owner.open(f"/console/events/{event}/tickets/rust/end")
        assert "1 order has it" in text
        text = await owner.send({"to": ""})
        assert "€30 will have to be refunded." in text
        assert "· Rust</h2>" in text
        await owner.send({"action": "begin"})
        assert figures(await finished(owner)) == {"Done": "1"}


async def test_an_organizer_says_how_long_answers_are_kept():
    """Off at first. The page says on which day they are deleted."""
    async with a_console() as (house, _, browser):
        event = await house.open_event()
        ada, path = await browser(), f"/console/events/{event}/privacy"
        assert "until you delete them" in await ada.open(f"/console/events/{event}/settings/advanced")
        await ada.open(path)
        text = await ada.send({"delete": "1", "days": "soon"})
        assert re.search(r'aria-invalid="true"[^>]*value="soon"', text)
        text = await ada.send({"delete": "1", "days": "30"}, path)
        assert "31\N{NO-BREAK SPACE}May 2031" in text
        assert (await house.organizer.get(f"/v1/events/{event}")).json()["answers_kept_days"] == 30
        await ada.open(path)
        assert "until you delete them" in await ada.send({"days": "30"})


async def test_extras_stand_below_their_ticket():
    """Also those of the first of several tickets. A question that ends with its own sign gets no other."""
    async with a_console() as (house, _, browser):
        event = await house.open_event(
            categories=[
                {"key": "std", "title": "Standard"},
                {"key": "eat", "title": "Dinner", "addon_to": []},
            ],
            form={"questions": [{"key": "diet", "label": "What do you eat?", "scope": "seat"}]},
        )
        seats = [
            {"category": "std", "addons": ["eat"], "answers": {"diet": "Soup"}},
            {"category": "std", "attendee": {"name": "Bob"}},
        ]
        made = await house.register(event, person("Ada") | {"seats": seats})
        member = await browser()
        page = await member.open(f"/console/events/{event}/people/{made.json()['registration']['id']}")
        assert page.index("<b>Dinner</b>") < page.index("Bob</small>")
        assert "What do you eat? Soup" in page


async def test_a_joint_mail_is_no_address_without_mail():
    """Whoever booked several dates got one mail about them, and none about each."""
    async with a_console() as (house, _, browser):
        event, owner = await house.open_event(), await browser()
        made = (await house.register(event)).json()["registration"]["id"]
        await mail(house)
        for each in await house.notices.claim(10**15, 9, 1000):
            ended = Result(each.notice.id, each.fence, NoticeStatus.SUPPRESSED, BOOKED_TOGETHER, 10)
            await house.notices.finish([ended])
        text = await owner.open(f"/console/events/{event}/people/{made}")
        assert "Included in one e-mail for all dates" in text
        assert "does not accept mail" not in text


async def test_everybody_of_an_order_has_a_row():
    """A second attendee is found by name, and tickets are counted as on the overview. Filters about money
    show the buyer."""
    async with a_console() as (house, _, browser):
        event = await an_event(house)
        seats = [{"category": "std"}, {"category": "vip", "attendee": {"name": "Grace Hopper"}}]
        await house.register(event, person("Ada") | {"seats": seats})
        member, path = await browser(), f"/console/events/{event}/people"

        async def names(query):
            return re.findall(r'class="row-link"[^>]*><b[^>]*>([^<]+)', await member.open(path + query))

        assert await names("") == ["Ada", "Grace Hopper"]
        for shown in ("Everybody 2", "Unpaid 1", "ordered by Ada", "€140 due", "data-shared"):
            assert shown in member.page.text
        assert await names("?q=hopper") == await names("?category=vip") == ["Grace Hopper"]
        assert await names("?payment=due") == ["Ada"]
        assert 'value="vip" selected' in await member.open(f"{path}?category=vip&open=filters")


async def test_every_dialog_of_a_person_opens():
    """In each language; not for viewers."""
    async with a_console() as (house, _, browser):
        event = await house.open_event(
            categories=[{"key": "std"}, {"key": "vip"}, {"key": "eat", "addon_to": []}],
            payment={"at_door": True},
        )
        made = (await house.register(event, person(seats=2))).json()["registration"]["id"]
        member, viewer = await browser(), await browser(Role.VIEWER)
        for action in sorted(DIALOGS.keys() - {"date", "spots"}):  # tested with a series and with a hall
            path = f"/console/events/{event}/people/{made}?open={action}&seat=1"
            for language in CONSOLE_LANGUAGES:
                assert f'name="action" value="{action}"' in await member.open(f"{path}&lang={language}")
            assert 'name="action"' not in await viewer.open(path)


async def test_whoever_is_added_and_must_pay_online_has_a_visible_deadline():
    """That is so only while the rules are pinned. Confirming keeps their ticket."""
    async with a_console(rules_version=10) as (house, _, browser):
        event, member = await house.open_event(payment={"online": {}}), await browser()
        await member.open(f"/console/events/{event}/add")
        text = await member.send({"name": "Bo", "email": "bo@example.org", "category": "std"})
        assert re.search(r"€25 has not arrived yet.</b> Reserved for \d+ more minutes", text)
        assert ">confirmed<" in await member.send({"action": "confirm"})
