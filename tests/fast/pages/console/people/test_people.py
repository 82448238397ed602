"""The console's people pages: finding, editing, adding and importing attendees, and recording their payments.

`sign_in()` returns a team member's simulated browser, and `platform.organizer` is an API client. `send`
submits a form and accepts its confirmation dialog (the field `sure`). The dialog's text is then in
`confirmation`.

The default event has three seats and two ticket types: `std` for €25 and `vip` for €99. In requests, a `seat`
is a ticket, and `addon_to: []` declares an add-on ("extra") for any ticket.
"""

import re

import pytest

from tests.support.clock import wall_clock
from tests.support.console.browsing import running_console
from tests.support.console.jobs import figures, wait_for_job_page
from tests.support.invoices.business import SELLER, TAXED_EVENT, post_payment
from tests.support.platform import local_today, new_idempotency_key, order_body
from tests.support.registrations.history import record_mail_notices
from tests.support.released.removed import REMOVED_OPERATIONS
from veltrix.domain.facts import FactKind
from veltrix.domain.notices import addressees
from veltrix.formats.texts import CONSOLE_LANGUAGES, texts
from veltrix.pages.console.common.sessions import Profile, SignIns
from veltrix.pages.console.people.person_dialogs import DIALOGS
from veltrix.ports.members import Role
from veltrix.ports.notification.notices import BOOKED_TOGETHER, NoticeStatus, Result

pytestmark = pytest.mark.extended


async def create_paid_event(platform):
    return await platform.open_event(
        pools=[{"key": "main", "capacity": 9}],
        categories=[
            {"key": key, "title": key, "pools": ["main"], "price": {"amount_minor": cents, "currency": "EUR"}}
            for key, cents in (("std", 5000), ("vip", 9000))
        ],
        payment={"at_door": True},
    )  # fmt: skip


async def test_person_is_found_by_partial_name_then_edited_charged_and_cancelled():
    async with running_console() as (platform, _, sign_in):
        event = await create_paid_event(platform)
        for name in ("Zoë Müller", "Bo <b>Bold</b>"):
            await platform.register(
                event, order_body("x") | {"contact": {"name": name, "email": "x@example.org"}}
            )
        owner = await sign_in()
        assert "Bo &lt;b&gt;Bold" in await owner.open(f"/console/events/{event}/people")
        text = await owner.open(f"/console/events/{event}/people?q=mueller&status=confirmed")
        (path,) = re.findall(rf'href="(/console/events/{event}/people/reg_\w+)"', text)
        text = await owner.open(path)
        assert "Zoë Müller" in text
        assert "€50.00" in text
        for fields, expected in (
            ({"action": "edit", "name": "Zoë Meier"}, "Zoë Meier"),
            ({"action": "move", "seat": "1", "category": "vip"}, "€90.00"),
            ({"action": "paid", "amount": "90,00"}, "recorded by hand"),
            ({"action": "paid", "amount": "20", "refund": "1"}, "\N{MINUS SIGN}€20.00"),
            ({"action": "cancel"}, ">cancelled<"),
        ):
            assert expected in await owner.send(fields, path), fields
            assert owner.page.url.query == b"done=saved", fields
        text = await owner.send({"action": "paid", "amount": "much"}, path)
        assert owner.page.status_code == 422
        assert re.search(r'aria-invalid="true"[^>]* value="much"', text)
        assert "is not an amount: write it like 12.50" in text


@pytest.mark.parametrize(
    ("currency", "minor"), [("EUR", 125000), ("GBP", 2500), ("CHF", 125000), ("JPY", 2500), ("KWD", 1250)]
)
async def test_suggested_amount_is_recorded_in_every_currency_and_language(currency, minor):
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(
            categories=[{"key": "std", "price": {"amount_minor": minor, "currency": currency}}],
            payment={"at_door": True},
        )
        owner = await sign_in()
        for language in CONSOLE_LANGUAGES:
            registration_id = (await platform.register(event, order_body(language))).json()["registration"][
                "id"
            ]
            path = f"/console/events/{event}/people/{registration_id}?lang={language}"
            await owner.open(f"{path}&open=paid")
            (suggested,) = re.findall(r'<input id="amount"[^>]* value="([^"]*)"', owner.page.text)
            await owner.send({"action": "paid", "amount": suggested}, path)
            payment = (await platform.organizer.get(f"/v1/registrations/{registration_id}")).json()[
                "registration"
            ]["payment"]
            assert payment["paid_minor"] == minor


async def test_a_registration_is_only_shown_in_its_event():
    async with running_console() as (platform, _, sign_in):
        first = await create_paid_event(platform)
        second = await platform.open_event(slug="second")
        registration_id = (await platform.register(first)).json()["registration"]["id"]
        owner = await sign_in()
        await owner.open(f"/console/events/{second}/people/{registration_id}")
        assert owner.page.status_code == 404


async def test_adding_person_validates_fields_and_opens_their_page():
    async with running_console() as (platform, _, sign_in):
        event = await create_paid_event(platform)
        owner = await sign_in()
        path = f"/console/events/{event}/add"
        await owner.open(path)
        text = await owner.send({"name": "Grace Hopper", "email": "grace", "category": "vip"})
        assert re.findall(r'<input id="(\w+)"[^>]*aria-invalid="true"', text) == ["email"]
        text = await owner.send({"name": "Grace Hopper", "email": "grace@example.org", "category": "vip"})
        assert "/people/reg_" in owner.page.url.path
        assert "Grace Hopper" in text


async def test_a_bank_file_is_recorded_once():
    """Payments are found by reference; the same file again changes nothing."""
    async with running_console() as (platform, _, sign_in):
        event = await create_paid_event(platform)
        registration = (await platform.register(event)).json()["registration"]
        content = f"Date,Amount,Purpose\n2031-01-02,50.00,{registration['payment']['reference']}\n".encode()
        owner = await sign_in()
        path = f"/console/events/{event}/files"
        fields = dict(re.findall(r'name="(csrf|key)" value="([^"]+)"', await owner.open(path)))
        for expected in ("recorded</a>", "already recorded</a>"):
            response = await owner.client.post(
                path,
                data=fields | {"action": "record", "kind": "payments"},
                files={"file": ("bank.csv", content)},
            )
            assert expected in response.text


async def test_bank_payment_without_reference_is_reported_as_unmatched():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(payment={"at_door": True})
        owner = await sign_in()
        path = f"/console/events/{event}/files"
        fields = dict(re.findall(r'name="(csrf|key)" value="([^"]+)"', await owner.open(path)))
        bank = b"Date,Amount,Purpose\n2031-01-02,50.00,Thanks\n"
        response = await owner.client.post(
            path, data=fields | {"action": "record", "kind": "payments"}, files={"file": ("a.csv", bank)}
        )
        assert "Answer questions" in response.text


async def test_viewers_see_people_but_change_nothing():
    """A viewer's pages have no forms, and a form that is submitted anyway is refused."""
    async with running_console() as (platform, _, sign_in):
        event = await create_paid_event(platform)
        registration_id = (await platform.register(event)).json()["registration"]["id"]
        viewer = await sign_in(Role.VIEWER)
        path = f"/console/events/{event}/people/{registration_id}"
        text = await viewer.open(path)
        assert "Ada" in text
        assert 'name="action"' not in text
        (csrf,) = set(re.findall(r'name="csrf" value="([^"]+)"', await viewer.open("/console/account")))
        await viewer.send({"action": "cancel", "csrf": csrf}, path)
        assert viewer.page.status_code == 403


async def test_the_history_shows_no_ids_of_members_without_a_name(monkeypatch):
    """Members invited from the command line may have no name."""
    monkeypatch.setattr(SignIns, "profile", lambda *_: Profile("", ""))
    async with running_console() as (platform, _, sign_in):
        event = await create_paid_event(platform)
        registration_id = (await platform.register(event, order_body())).json()["registration"]["id"]
        owner = await sign_in()
        path = f"/console/events/{event}/people/{registration_id}"
        await owner.open(path)
        text = await owner.send({"action": "edit", "name": "Zoë"}, path)
        assert "by the organizer" in text
        assert "mem_" not in text


async def test_person_page_edits_details_extras_note_and_holder_with_history():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(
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
        registration_id = (
            await platform.register(event, order_body(answers={"age": 7, "days": ["sat"]}))
        ).json()["registration"]["id"]
        owner = await sign_in()
        path = f"/console/events/{event}/people/{registration_id}"
        await owner.open(path)
        form = {"answer.days": "", "answer.age": "7", "answer.news": ""}
        for fields, expected in (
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
            assert expected in await owner.send(fields, path), fields
            assert owner.page.status_code == 200, fields
        for kind in ("Details changed", "Extra added", "Note changed", "Passed on", "The owner"):
            assert kind in owner.page.text, kind
        (row,) = (await platform.organizer.get(f"/v1/events/{event}/registrations?tag=vip")).json()["items"]
        assert row["contact"]["name"] == "Bo"
        text = await owner.open(f"/console/events/{event}/people?tag=vip&answer=age:")
        assert 'href="?tag=press&amp;answer=age%3A"' in text
        text = await owner.send({"action": "edit", "name": "Bo", "answer.age": "old"}, path)
        assert owner.page.status_code == 422
        assert 'class="error"' in text
        assert 'value="old"' in text, "what was typed is still there"
        version = (await platform.organizer.get(f"/v1/registrations/{registration_id}")).json()[
            "registration"
        ]["version"]
        text = await owner.send({"action": "edit", "name": "Bo"}, path)
        assert (await platform.organizer.get(f"/v1/registrations/{registration_id}")).json()["registration"][
            "version"
        ] == version


async def test_every_audit_operation_and_history_fact_has_a_label():
    async with running_console() as (platform, _, sign_in):
        audited_operations = {
            operation.name
            for endpoint in platform.service.app.paths.routes
            for operation in endpoint.operations.values()
            if operation.handler.__qualname__.startswith("AuditLog.wrap_operation")
        }
        assert "createEvent" in audited_operations
        for language in CONSOLE_LANGUAGES:
            labels = texts(language, "console")
            assert audited_operations - labels["changes"].keys() == set(), language
            # Stored entries still name the removed operations.
            assert {old.name for old in REMOVED_OPERATIONS if old.method == "POST"} <= labels[
                "changes"
            ].keys()
            assert {kind for kind in FactKind if kind.startswith(("reg", "seat"))} <= labels[
                "happened"
            ].keys()
        owner = await sign_in()
        event = await platform.open_event()
        text = await owner.open("/console/changes?by=key&operation=openEvent")
        assert f'href="/console/events/{event}"' in text
        assert "Event created</strong>" not in text


async def test_audit_log_filter_has_one_option_for_operations_with_the_same_label():
    async with running_console() as (_, _, sign_in):
        owner = await sign_in()
        page = await owner.open("/console/changes")
        options = re.findall(r'<option value="([^"]+)">([^<]+)<', page)
        operations = {label: value for value, label in options}
        assert len(operations) == len(options)
        imports = operations["Bank file imported"]
        assert {"importPayments", "importBankStatement"} < set(imports.split(","))
        assert "selected>Bank file imported<" in await owner.open(f"/console/changes?operation={imports}")
        assert owner.page.status_code == 200


async def test_people_list_shows_quantity_of_identical_tickets():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        await platform.register(event, order_body(tickets=3))
        owner = await sign_in(Role.OWNER)
        text = await owner.open(f"/console/events/{event}/people")
        assert "3 × " in text


async def test_cancelling_needs_confirmation_that_counts_mail_recipients():
    async with running_console() as (platform, _, sign_in):
        event = await create_paid_event(platform)
        guest = {"category": "std", "attendee": {"name": "Bo", "email": "bo@example.org"}}
        response = await platform.register(event, order_body("Ada") | {"seats": [{"category": "std"}, guest]})
        path = f"/console/events/{event}/people/{response.json()['registration']['id']}"
        owner = await sign_in()
        await owner.open(path)
        form = owner.hidden_fields() | {"action": "cancel", "seat": "1"}
        confirmation = await owner.client.post(path, data=form)
        assert confirmation.status_code == 200
        assert 'href="' + path in confirmation.text
        assert "Cancel ticket" in await owner.open(path)
        await owner.send({"action": "cancel", "seat": "1"}, path)
        assert owner.confirmation.startswith("Cancel this ticket of Ada? 1 person gets an e-mail.")
        await owner.send({"action": "cancel"}, path)
        assert owner.confirmation.startswith("Cancel the order of Ada? 2 people get an e-mail.")
        await owner.send({"action": "note", "text": "calls back"}, path)
        assert not owner.confirmation


async def test_import_allows_missing_answers_and_asks_about_ambiguous_dates():
    questions = [
        {"key": "rules", "label": "House rules", "kind": "consent", "required": True},
        {"key": "born", "label": "Born", "kind": "date"},
    ]
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(form={"questions": questions})
        owner = await sign_in()
        content = b"Name,E-Mail,Born,Remark\nAda,a@example.org,10/3/1990,needs a wheelchair place\n"
        upload = await platform.organizer.post(
            f"/v1/events/{event}/uploads", content=content, headers={"content-type": "text/csv"}
        )
        path = f"/console/events/{event}/lists/{upload.json()['id']}"
        page = await owner.open(path)
        assert 'name="incomplete" value="1" checked' in page
        import_form = {
            "column.A": "name",
            "column.B": "email",
            "column.C": "answers.born",
            "column.D": "metadata",
        }
        import_form |= {"category": "std", "incomplete": "1"}
        await owner.send(import_form, path)
        assert owner.page.status_code == 422
        assert 'id="dates" name="dates" aria-invalid="true"' in owner.page.text
        page = await owner.send(import_form | {"dates": "month_first"}, path)
        labels = texts("en", "console")["jobs"]
        assert labels["mail"].format(count=1) in page
        assert "House rules" in page or "Please answer this question." in page
        await owner.send({"action": "begin", "mail": ""})
        await wait_for_job_page(owner)
        orders = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert orders[0]["answers"] == {"born": "1990-10-03"}
        assert "needs a wheelchair place" in await owner.open(
            f"/console/events/{event}/people/{orders[0]['id']}"
        )


@pytest.mark.parametrize(
    ("payment", "expected"),
    [
        ({"online": {}, "at_door": True}, "reserved for 30 minutes"),
        ({"transfer": {"account_holder": "Acme", "iban": "DE02120300000000202051", "days": 9}}, "for 9 days"),
    ],
)
async def test_the_preview_of_an_import_says_how_long_tickets_are_reserved(payment, expected):
    """People who paid elsewhere would lose their tickets unless the organizer records the payment."""
    async with running_console() as (platform, _, sign_in):
        tickets = [{"key": "std", "title": "Standard", "price": {"amount_minor": 900, "currency": "EUR"}}]
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(payment=payment, categories=tickets)
        owner = await sign_in()
        content, headers = b"Name,E-Mail\nAda,a@example.org\n", {"content-type": "text/csv"}
        upload = await platform.organizer.post(
            f"/v1/events/{event}/uploads", content=content, headers=headers
        )
        path = f"/console/events/{event}/lists/{upload.json()['id']}"
        await owner.open(path)
        assert expected in await owner.send(
            {"column.A": "name", "column.B": "email", "category": "std"}, path
        )


async def test_an_export_of_another_product_is_previewed():
    """The form asks how to map unknown ticket types.

    The preview lists everybody, and mail is off by default.
    """
    async with running_console() as (platform, _, sign_in):
        tickets = [{"key": "std", "title": "Standard", "price": {"amount_minor": 900, "currency": "EUR"}}]
        await platform.wait_for_rules_adoption()
        event = await platform.open_event(payment={"online": {}}, categories=tickets)
        owner = await sign_in()
        content = (
            b"name,email,approval_status,ticket_name,amount\nIna Berg,ina@example.org,approved,Early,$7.00\n"
            b"Tom Wolf,tom@example.org,declined,Early,\n"
        )
        headers = {"content-type": "text/csv"}
        upload = await platform.organizer.post(
            f"/v1/events/{event}/uploads", content=content, headers=headers
        )
        path = f"/console/events/{event}/lists/{upload.json()['id']}"
        page = await owner.open(path)
        assert 'name="ticket.D.0"' in page
        assert 'value="pay_later" checked' in page
        column_mapping = {
            f"column.{column['column']}": column["field"] for column in upload.json()["columns"]
        }
        page = await owner.send(column_mapping | {"ticket.D.0": "std", "arrangement": "pay_later"}, path)
        assert all(text in page for text in ("Ina Berg", "Paid elsewhere $7.00", "Tom Wolf", "declined"))
        assert "again=cancelled" not in page
        assert "reserved for" not in page
        assert 'name="mail" value="1">' in page
        await owner.send({"action": "begin"})
        await wait_for_job_page(owner)
        assert "Left out" in owner.page.text and "Not possible" not in owner.page.text
        (job,) = (await platform.organizer.get("/v1/jobs")).json()["items"]
        assert job["order"]["quiet"] is True
        (ina,) = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert "Paid elsewhere" in await owner.open(f"/console/events/{event}/people/{ina['id']}")


async def test_add_form_includes_required_questions():
    questions = [
        {"key": "rules", "label": "House rules", "kind": "consent", "required": True},
        {"key": "land", "label": "Country", "kind": "country", "scope": "seat"},
    ]
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(form={"questions": questions})
        owner = await sign_in()
        path = f"/console/events/{event}/add"
        await owner.open(path)
        fields = {"name": "Bo", "email": "bo@example.org", "category": "std", "1.answer.land": "DE"}
        page = await owner.send(fields, path)
        assert owner.page.status_code == 422
        assert "Please answer this question." in page
        await owner.send(fields | {"answer.rules": "true"}, path)
        (order,) = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert (order["answers"], order["seats"][0]["answers"]) == ({"rules": True}, {"land": "DE"})


async def test_added_person_gets_the_selected_extras():
    async with running_console() as (platform, _, sign_in):
        ticket_types = [{"key": "std"}, {"key": "dinner", "addon_to": []}, {"key": "tour", "addon_to": []}]
        event = await platform.open_event(categories=ticket_types, pools=[{"key": "main", "capacity": 9}])
        owner = await sign_in()
        path = f"/console/events/{event}/add"
        await owner.open(path)
        await owner.send(
            {"name": "Bo", "email": "bo@example.org", "category": "std", "addon.dinner": "1"}, path
        )
        (order,) = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert [ticket["category"] for ticket in order["seats"]] == ["std", "dinner"]


async def test_concurrent_edits_merge_but_conflicting_note_is_refused():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(form={"questions": [{"key": "diet", "label": "Diet"}]})
        registration_id = (
            await platform.register(event, order_body("Ada", answers={"diet": "none"}))
        ).json()["registration"]["id"]
        path = f"/console/events/{event}/people/{registration_id}"
        owner = await sign_in()
        forms = {}
        for action in ("edit", "note"):
            page = await owner.open(f"{path}?open={action}")
            form = next(html for html in page.split("<form")[1:] if f'value="{action}"' in html)
            forms[action] = dict(re.findall(r'<input type="hidden" name="([^"]+)" value="([^"]*)"', form))
        await platform.organizer.patch(
            f"/v1/registrations/{registration_id}", json={"contact": {"name": "Ada King"}}
        )
        await platform.organizer.patch(
            f"/v1/registrations/{registration_id}/note", json={"text": "Called", "tags": ["press"]}
        )
        fields = forms["edit"] | {"action": "edit", "name": "Ada", "answer.diet": "vegan"}
        await owner.send(fields, path)
        assert owner.page.status_code == 200
        view = (await platform.organizer.get(f"/v1/registrations/{registration_id}")).json()
        assert (view["contact"]["name"], view["answers"]) == ("Ada King", {"diet": "vegan"})
        conflict_page = await owner.send(
            forms["note"] | {"action": "note", "text": "Wrote", "tags": ""}, path
        )
        assert owner.page.status_code == 412
        assert "Called" in conflict_page
        note = (await platform.organizer.get(f"/v1/registrations/{registration_id}/note")).json()
        assert (note["text"], note["tags"]) == ("Called", ["press"])


async def test_quick_filters_show_counts_and_search_includes_cancelled():
    async with running_console() as (platform, _, sign_in):
        event = await create_paid_event(platform)
        ids = {}
        for name, ticket_type in (("Ada", "std"), ("Bo", "vip"), ("Cleo", "vip")):
            response = await platform.register(event, order_body(name, ticket_type=ticket_type))
            ids[name] = response.json()["registration"]["id"]
        await platform.organizer.post(f"/v1/registrations/{ids['Cleo']}/cancel")
        await platform.organizer.post(f"/v1/registrations/{ids['Ada']}/payments", json={"amount_minor": 5000})
        owner = await sign_in()
        path = f"/console/events/{event}/people"

        def listed_names():
            return [name for name in ids if f">{name}</b>" in owner.page.text]

        filters = re.findall(r'<a href="(\?[^"]+)"[^>]*>([^<]+) (\d+)<', await owner.open(path))
        assert listed_names() == ["Ada", "Bo"]
        count_by_filter = {name: int(number) for _, name, number in filters}
        assert count_by_filter == {"Everybody": 2, "Unpaid": 1, "std": 1, "vip": 1, "Cancelled": 1}
        for query, name, number in filters:
            await owner.open(path + query.replace("&amp;", "&"))
            assert len(listed_names()) == int(number), name
            assert f'aria-current="page">{name} ' in owner.page.text
        await owner.open(f"{path}?q=cleo")
        assert listed_names() == ["Cleo"]


async def test_bulk_actions_apply_to_selected_people_or_else_to_all():
    async with running_console() as (platform, _, sign_in):
        event = await create_paid_event(platform)
        ids = [
            (await platform.register(event, order_body(name))).json()["registration"]["id"]
            for name in ("Ada", "Bo")
        ]
        owner = await sign_in()
        path = f"/console/events/{event}/people"
        for ticked, expected_count in (({}, 2), ({f"chosen.{ids[0]}": "1"}, 1)):
            await owner.open(path)
            await owner.send(ticked | {"action": "write"}, path)
            assert owner.page.url.path.endswith("/messages/new")
            await owner.open(path)
            await owner.send(ticked | {"action": "paid"}, path)
            assert "/jobs/" in owner.page.url.path, "the job's preview must open directly"
            job = (await platform.organizer.get(f"/v1/jobs/{owner.page.url.path.rpartition('/')[2]}")).json()
            assert job["order"]["action"] == "confirm"
            assert job["total"] == expected_count
            assert job["begun"] is False
            await owner.open(path)
            await owner.send(ticked | {"action": "download"}, path)
            assert owner.page.content.startswith(b"PK"), "an Excel workbook is a ZIP file"


async def test_person_page_flags_missing_money_refunds_and_duplicates_with_actions():
    transfer = {"account_holder": "Acme", "iban": "DE89370400440532013000", "days": 14}
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(payment={"transfer": transfer})
        registration_id = (await platform.register(event)).json()["registration"]["id"]
        owner = await sign_in()
        path = f"/console/events/{event}/people/{registration_id}"
        text = await owner.open(path)
        assert "€25 has not arrived yet." in text
        assert f'href="{path}?open=paid"' in text
        assert "They get an e-mail" in await owner.open(f"{path}?open=paid")
        await platform.organizer.post(
            f"/v1/registrations/{registration_id}/payments", json={"amount_minor": 2000}
        )
        assert "€5 is missing.</b> €20 of €25 arrived." in await owner.open(path)
        text = await owner.send({"action": "remind"}, path)
        assert owner.confirmation.startswith("Remind Ada of the payment? 1 person gets an e-mail.")
        (message,) = (await platform.organizer.get(f"/v1/events/{event}/messages")).json()["items"]
        assert "€5 " in message["texts"]["en"]["text"]
        assert message["to"] == {"registrations": registration_id}
        # This action accepts the partial payment as payment in full.
        text = await owner.send({"action": "enough"}, path)
        assert owner.confirmation.startswith(
            "Waive €5 for Ada? 1 person gets an e-mail. The price is reduced"
        )
        assert "is missing" not in text
        await platform.register(event)
        text = await owner.open(path)
        assert "This address has more than one order." in text
        await owner.send({"action": "cancel"}, path)
        text = await owner.open(path)
        assert "Refund €20, or keep it?" in text
        (amount,) = re.findall(r'name="amount" value="([^"]+)">\s*<input type="hidden" name="refund"', text)
        text = await owner.send({"action": "paid", "amount": amount, "refund": "1"}, path)
        assert "to refund" not in text and "or keep it" not in text


async def test_reminder_for_unpaid_door_payment_is_offered_only_after_event(monkeypatch):
    async with running_console() as (platform, _, sign_in):
        event = await create_paid_event(platform)
        registration_id = (await platform.register(event)).json()["registration"]["id"]
        owner = await sign_in()
        path = f"/console/events/{event}/people/{registration_id}"
        assert "Send a reminder" not in await owner.open(path)
        ends_ms = (await platform.service.foundation.event_cache.latest(event)).event.spec.ends_ms()
        wall_clock.freeze(ends_ms)
        owner = await sign_in()
        assert "Send a reminder" in await owner.open(path)
        await owner.send({"action": "remind"}, path)
        (message,) = (await platform.organizer.get(f"/v1/events/{event}/messages")).json()["items"]
        assert "€50 " in message["texts"]["en"]["text"]


async def test_refund_lowers_price_only_when_that_option_is_ticked():
    async with running_console() as (platform, _, sign_in):
        event = await create_paid_event(platform)
        registration_id = (await platform.register(event, order_body("Ada"))).json()["registration"]["id"]
        owner = await sign_in()
        path = f"/console/events/{event}/people/{registration_id}"
        refund = {"action": "paid", "amount": "20", "refund": "1"}

        async def total_and_due():
            view = (await platform.organizer.get(f"/v1/registrations/{registration_id}")).json()[
                "registration"
            ]["payment"]
            return view["total_minor"], view["due_minor"]

        await owner.open(path)
        await owner.send({"action": "paid", "amount": "50"}, path)
        await owner.send(refund | {"sure": ""}, path)
        assert await total_and_due() == (5000, 2000)
        await owner.send({"action": "paid", "amount": "20"}, path)
        await owner.open(path)
        page = await owner.client.post(path, data=owner.hidden_fields() | refund)
        assert 'name="cost_less" value="1" checked' in page.text
        text = await owner.send(refund | {"cost_less": "1"}, path)
        assert await total_and_due() == (3000, 0)
        assert "is missing" not in text
        await owner.send({"action": "cancel"}, path)
        page = await owner.client.post(path, data=owner.hidden_fields() | refund)
        assert "cost_less" not in page.text


async def test_remainder_after_partial_refund_can_be_kept_as_fee():
    async with running_console() as (platform, _, sign_in):
        event = await create_paid_event(platform)
        registration_id = (await platform.register(event, order_body("Ada"))).json()["registration"]["id"]
        owner = await sign_in()
        path = f"/console/events/{event}/people/{registration_id}"
        await owner.open(path)
        await owner.send({"action": "paid", "amount": "50"}, path)
        await owner.send({"action": "cancel"}, path)
        text = await owner.send({"action": "paid", "amount": "45", "refund": "1"}, path)
        assert "Refund €5, or keep it?" in text
        assert 'value="keep"' in text
        text = await owner.send({"action": "keep", "amount": "5.00"}, path)
        assert owner.confirmation.startswith("Keep €5 of what Ada paid? 1 person gets an e-mail.")
        assert "to refund" not in text and "or keep it" not in text


async def test_personal_data_page_lists_the_mails_that_the_person_opted_out_of():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        registration_id = (await platform.register(event, order_body("Ada"))).json()["registration"]["id"]
        opt_out = {"email": "ada@example.org", "category": "reminder"}
        (await platform.organizer.post("/v1/suppressions", json=opt_out)).raise_for_status()
        owner = await sign_in()
        assert "Reminders" in await owner.open(f"/console/events/{event}/people/{registration_id}/data")


async def test_personal_data_is_exported_as_page_and_json_then_erased():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(form={"questions": [{"key": "diet", "label": "Diet"}]})
        registration = (await platform.register(event, order_body("Ada", answers={"diet": "vegan"}))).json()[
            "registration"
        ]
        owner = await sign_in()
        path = f"/console/events/{event}/people/{registration['id']}"
        text = await owner.open(f"{path}/data")
        for part in ("ada@example.org", "<dt>Diet</dt>", "vegan", "Standard"):
            assert part in text, part
        await owner.open(f"{path}/data?format=json")
        assert owner.page.json()["events"][0]["registrations"][0]["answers"] == {"diet": "vegan"}
        await owner.open(path)
        text = await owner.send({"action": "erase"}, path)
        assert owner.confirmation.startswith("Erase the data of Ada?")
        assert "The data is erased." in text
        assert "ada@example.org" not in text


async def test_erasure_warns_of_money_owed_and_lists_retained_invoices():
    async with running_console() as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        await platform.organizer.put("/v1/invoice-details", json=SELLER)
        event = await platform.open_event(**TAXED_EVENT)
        registration = (await platform.register(event, order_body("Ada") | {"invoice": {}})).json()[
            "registration"
        ]
        # €219 for a €119 ticket is an overpayment of €100.
        await post_payment(platform, registration["id"], 21900)
        owner = await sign_in()
        path = f"/console/events/{event}/people/{registration['id']}"
        await owner.open(path)
        text = await owner.send({"action": "erase"}, path)
        assert owner.confirmation.startswith("Erase the data of Ada, who is owed €100?")
        # Invoices are retained for eight years despite the erasure.
        assert f"PARTY-0001 until 31 December {local_today().year + 8}." in text.replace("\xa0", " ")


async def test_cancel_confirmation_shows_amount_paid():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**TAXED_EVENT)
        registration = (await platform.register(event, order_body("Ada"))).json()["registration"]
        await post_payment(platform, registration["id"], 11900)
        owner = await sign_in()
        path = f"/console/events/{event}/people/{registration['id']}"
        await owner.open(path)
        await owner.send({"action": "cancel"}, path)
        assert "€119 was paid. Your refund policy applies" in owner.confirmation


async def test_correcting_email_invalidates_old_link_without_a_transfer():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(one_per_email=True)
        order = (await platform.register(event, order_body("Hildegard"))).json()
        owner = await sign_in()
        path = f"/console/events/{event}/people/{order['registration']['id']}"
        await owner.open(path)
        text = await owner.send({"action": "edit", "name": "Hildegard", "email": "hilde@"}, path)
        assert 'value="hilde@"' in text
        assert owner.page.status_code == 422
        text = await owner.send({"action": "edit", "name": "Hildegard", "email": "hilde@example.org"}, path)
        assert "hilde@example.org" in text
        assert "Address corrected" in text
        assert "Passed on" not in text
        assert (await platform.public.get(f"/v1/registrations/{order['link']}")).status_code == 410
        # The last recorded change must send the confirmation mail to the corrected address.
        facts = await platform.ledger.facts(partition=0, after_seq=0, limit=100)
        (addressee,) = addressees(facts[-1].fact)
        assert (addressee.kind, addressee.recipient) == ("confirmed", facts[-1].fact.registration.person)
        again = await platform.register(event, order_body("Hildegard"))
        assert again.status_code == 201, "the wrong address is free again"


async def test_ticket_is_added_to_order_unless_sold_out():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(payment={"at_door": True}, pools=[{"key": "main", "capacity": 2}])
        registration_id = (await platform.register(event)).json()["registration"]["id"]
        owner = await sign_in()
        path = f"/console/events/{event}/people/{registration_id}"
        await owner.open(path)
        text = await owner.send({"action": "seats", "category": "vip"}, path)
        assert "€124.00" in text
        assert "Ticket added" in text
        await owner.send({"action": "seats", "category": "std"}, path)
        assert owner.page.status_code == 409


async def test_cancelling_a_ticket_type_previews_affected_orders_and_refunds():
    async with running_console() as (platform, _, sign_in):
        price = {"amount_minor": 3000, "currency": "EUR"}
        ticket_types = [{"key": "std"}, {"key": "rust", "title": "Rust", "addon_to": [], "price": price}]
        event = await platform.open_event(categories=ticket_types, payment={"at_door": True})
        response = await platform.register(
            event, order_body("Ada") | {"seats": [{"category": "std", "addons": ["rust"]}]}
        )
        ada_id = response.json()["registration"]["id"]
        await platform.organizer.post(f"/v1/registrations/{ada_id}/payments", json={"amount_minor": 3000})
        owner = await sign_in()
        text = await owner.open(f"/console/events/{event}/people")
        text = await owner.open(re.search(r'href="([^"]+/actions\?action=end_tickets)"', text)[1])
        assert f"/console/events/{event}/tickets/rust/end" in text
        assert 'name="action"' not in text.partition('class="dialog')[2], (
            "the dialog must not offer to cancel whole orders"
        )
        text = await owner.open(f"/console/events/{event}/tickets/rust/end")
        assert "1 order has it" in text
        text = await owner.send({"to": ""})
        assert "€30 will have to be refunded." in text
        assert "· Rust</h2>" in text
        await owner.send({"action": "begin"})
        assert figures(await wait_for_job_page(owner)) == {"Done": "1"}


async def test_retention_period_of_answers_can_be_set_and_removed():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        owner = await sign_in()
        path = f"/console/events/{event}/settings/retention"
        assert "until you delete them" in await owner.open(f"/console/events/{event}/settings/advanced")
        await owner.open(path)
        text = await owner.send({"delete": "1", "kept_days": "soon"})
        assert re.search(r'aria-invalid="true"[^>]*value="soon"', text)
        text = await owner.send({"delete": "1", "kept_days": "30"}, path)
        # The event ends on 1 May 2031.
        assert "31\N{NO-BREAK SPACE}May 2031" in text
        assert (await platform.organizer.get(f"/v1/events/{event}")).json()["answers_kept_days"] == 30
        await owner.open(path)
        assert "until you delete them" in await owner.send({"kept_days": "30"})


async def test_extras_are_listed_below_their_ticket():
    """A question label that ends in punctuation gets no extra colon."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(
            categories=[
                {"key": "std", "title": "Standard"},
                {"key": "eat", "title": "Dinner", "addon_to": []},
            ],
            form={"questions": [{"key": "diet", "label": "What do you eat?", "scope": "seat"}]},
        )
        tickets = [
            {"category": "std", "addons": ["eat"], "answers": {"diet": "Soup"}},
            {"category": "std", "attendee": {"name": "Bob"}},
        ]
        response = await platform.register(event, order_body("Ada") | {"seats": tickets})
        member = await sign_in()
        page = await member.open(f"/console/events/{event}/people/{response.json()['registration']['id']}")
        assert page.index("<b>Dinner</b>") < page.index("Bob</small>")
        assert "What do you eat? Soup" in page


async def test_mail_combined_for_several_dates_is_not_shown_as_undeliverable():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        owner = await sign_in()
        registration_id = (await platform.register(event)).json()["registration"]["id"]
        await record_mail_notices(platform)
        # Act as the mail worker: claim the queued mails, and mark each as covered by a combined mail.
        for claim in await platform.notices.claim(now_ms=10**15, limit=9, lease_ms=1000):
            result = Result(claim.notice.id, claim.fence, NoticeStatus.SUPPRESSED, BOOKED_TOGETHER, at_ms=10)
            await platform.notices.finish([result])
        text = await owner.open(f"/console/events/{event}/people/{registration_id}")
        assert "Included in one e-mail for all dates" in text
        assert "does not accept mail" not in text


async def test_each_attendee_of_an_order_has_a_row():
    """A second attendee is found by name, and tickets are counted as on the overview. Filters about money
    show the buyer."""
    async with running_console() as (platform, _, sign_in):
        event = await create_paid_event(platform)
        tickets = [{"category": "std"}, {"category": "vip", "attendee": {"name": "Grace Hopper"}}]
        await platform.register(event, order_body("Ada") | {"seats": tickets})
        member = await sign_in()
        path = f"/console/events/{event}/people"

        async def names(query):
            return re.findall(r'class="row-link"[^>]*><b[^>]*>([^<]+)', await member.open(path + query))

        assert await names("") == ["Ada", "Grace Hopper"]
        for expected in ("Everybody 2", "Unpaid 1", "ordered by Ada", "€140 due", "data-shared"):
            assert expected in member.page.text
        assert await names("?q=hopper") == await names("?category=vip") == ["Grace Hopper"]
        assert await names("?payment=due") == ["Ada"]
        assert 'value="vip" selected' in await member.open(f"{path}?category=vip&open=filters")


async def test_every_person_dialog_opens_in_each_language_but_not_for_viewers():
    async with running_console() as (platform, _, sign_in):
        days = [{"starts_at": f"2031-06-{day}T09:00", "ends_at": f"2031-06-{day}T17:00"} for day in (10, 11)]
        event = await platform.open_event(
            starts_at=days[0]["starts_at"],
            ends_at=days[-1]["ends_at"],
            days=days,
            categories=[{"key": "std"}, {"key": "vip"}, {"key": "eat", "addon_to": []}],
            payment={"at_door": True},
        )
        registration_id = (await platform.register(event, order_body(tickets=2))).json()["registration"]["id"]
        member, viewer = await sign_in(), await sign_in(Role.VIEWER)
        for action in sorted(DIALOGS.keys() - {"date", "spots"}):  # tested with a series and with a hall
            path = f"/console/events/{event}/people/{registration_id}?open={action}&seat=1"
            for language in CONSOLE_LANGUAGES:
                assert f'name="action" value="{action}"' in await member.open(f"{path}&lang={language}")
            assert 'name="action"' not in await viewer.open(path)


async def test_person_added_without_an_arrangement_has_a_payment_deadline_until_confirmed():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(payment={"online": {}})
        member = await sign_in()
        added = await platform.organizer.post(
            f"/v1/events/{event}/registrations",
            json=order_body("Bo"),
            headers={"idempotency-key": new_idempotency_key()},
        )
        text = await member.open(f"/console/events/{event}/people/{added.json()['registration']['id']}")
        assert re.search(r"€25 has not arrived yet.</b> Reserved for \d+ more minutes", text)
        assert ">confirmed<" in await member.send({"action": "confirm"})
