"""Tests of background jobs in the organizer console: importing people, bulk actions and downloads.

A job first shows a preview; the action "begin" runs it and "stop" discards it. `figures` returns the labelled
numbers of a page. The sample CSV has German headings (who, contact, ticket), one valid row and one with an
invalid address.
"""

import io
import re

from python_calamine import CalamineWorkbook

from tests.support.console.browsing import running_console
from tests.support.console.jobs import figures, wait_for_job_page
from tests.support.platform import order_body
from veltrix.ports.members import Role

PEOPLE_CSV = "Wer,Kontakt,Karte\nŁukasz Żółć,lukasz@example.org,std\nNo Mail,nothing,std\n".encode()


async def test_a_list_is_uploaded_and_its_columns_are_chosen():
    """A mistake is shown at its column, the preview registers nobody, and the report names wrong rows."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        ada = await sign_in()
        path = f"/console/events/{event}/files"
        fields = dict(re.findall(r'name="(csrf|key)" value="([^"]+)"', await ada.open(path)))
        for content, message in ((b"", "Choose a file first."), (b"%PDF-1.7", "not a list")):
            response = await ada.client.post(path, data=fields, files={"file": ("a.csv", content)})
            assert message in response.text
        forged = await ada.client.post(path, data={"csrf": "other"}, files={"file": ("a.csv", PEOPLE_CSV)})
        assert forged.status_code == 403
        ada.page = await ada.client.post(
            path, data=fields, files={"file": ("a.csv", PEOPLE_CSV)}, follow_redirects=True
        )
        assert "Łukasz Żółć · No Mail" in ada.page.text
        assert '<option value="categories" selected>' in ada.page.text
        text = await ada.send({"column.A": "name", "column.B": "name", "column.C": "categories"})
        assert text.count('aria-invalid="true"') == 2
        text = await ada.send({"column.A": "name", "column.B": "email", "column.C": "categories"})
        assert figures(text)["Ready to import"] == "1"
        assert "Kontakt: " in text
        list_path = f"/v1/events/{event}/registrations"
        assert (await platform.organizer.get(list_path)).json()["items"] == []
        preview = ada.page.url.path
        assert "Nothing was changed." in await ada.send({"action": "stop"})
        await ada.open(preview)
        assert 'value="begin"' not in ada.page.text
        ada.page = await ada.client.post(
            path, data=fields, files={"file": ("a.csv", PEOPLE_CSV)}, follow_redirects=True
        )
        await ada.send({"column.A": "name", "column.B": "email", "column.C": "categories"})
        await ada.send({"action": "begin"})
        assert figures(await wait_for_job_page(ada))["Imported"] == "1"
        assert len((await platform.organizer.get(list_path)).json()["items"]) == 1
        assert ">Import people</b></a>" in await ada.open(path)


async def test_bulk_action_applies_to_filtered_orders_and_viewers_only_download():
    """The action "more" opens the bulk actions for the current search, which matches Ada and Adam."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(pools=[{"key": "main", "capacity": 9}])
        for name in ("Ada", "Adam", "Bob"):
            await platform.register(event, order_body(name))
        ada = await sign_in()
        people = f"/console/events/{event}/people?q=ada"
        await ada.open(people)
        assert "2 orders" in await ada.send({"action": "more"}, people)
        path = str(ada.page.url.raw_path, "ascii")
        text = await ada.send({"action": "add_tag", "tag": ""}, path)
        assert 'aria-invalid="true"' in text
        text = await ada.send({"action": "cancel"}, path)
        assert "This affects 2 orders." in text
        assert ">Adam</b>" in text
        await ada.send({"action": "begin"})
        assert figures(await wait_for_job_page(ada)) == {"Done": "2"}
        report = await ada.client.get(f"{ada.page.url.path}/report")
        rows = CalamineWorkbook.from_filelike(io.BytesIO(report.content)).get_sheet_by_index(0).to_python()
        assert [row[0] for row in rows] == ["result", "done", "done"]
        bob = await sign_in(Role.VIEWER)
        people = f"/console/events/{event}/people?q=bob"
        assert 'value="more"' not in await bob.open(people)
        fields = bob.hidden_fields()
        for _ in range(2):  # the page stays open after a download
            await bob.send(fields | {"action": "download"}, people)
            assert bob.page.url.path.endswith("/file")
            assert bob.page.content.startswith(b"PK")
