"""Browser tests of how kit.js (the shared UI components' script) submits forms in dialogs, on a minimal
app.
"""

from __future__ import annotations

import pytest
from jinja2 import ChoiceLoader, DictLoader
from starlette.applications import Starlette
from starlette.responses import HTMLResponse, Response
from starlette.routing import Route

from tests.support.browser import browser
from tests.support.serving import served_app
from veltrix.pages.kit.page_files import PageFiles

TEMPLATES = {
    "layout.html": """<script type="module" src="{{ asset('kit.js') }}" data-once></script>
        <main>{% block content %}{{ kit.button("Open", "/form", dialog=true) }}{% endblock %}</main>
        {% block problem %}{% endblock %}""",
    "form.html": """{% extends "dialog.html" %}{% set back = "/" %}{% block title %}Form{% endblock %}
        {% block main %}<form method="post" enctype="multipart/form-data">
        {{ kit.field("note", "Note") }}{{ kit.drop("list", "List") }}
        {{ kit.textarea("remark", "Remark", maxlength=10) }}
        <p id="echo" data-previewed>{{ echo }}</p>
        {{ kit.button("Update", name="action", value="preview", data_preview=true) }}
        {% for action in ("Fail", "Ask", "Leave") %}{{ kit.button(action, name="action", value=action) }}
        {% endfor %}</form>{% endblock %}""",
    "question.html": """{% extends "dialog.html" %}{% set back = "/" %}{% block title %}Sure?{% endblock %}
        {% block main %}{{ kit.button("Back", back, data_back=true) }}{% endblock %}""",
}
CHOOSE_FILE = """{
  const files = new DataTransfer();
  files.items.add(new File(["Ada;Grace"], "people.csv"));
  document.querySelector("[type=file]").files = files.files;
}"""


def application(bodies):
    """Return an app with one dialog, which appends each posted body to `bodies`."""
    files = PageFiles("veltrix.pages.site", "/assets")
    files.environment.loader = ChoiceLoader([DictLoader(TEMPLATES), files.environment.loader])

    def page(template, status=200, **values):
        return HTMLResponse(files.render(template, "en", {"echo": ""} | values), status)

    async def form(request):
        if request.method == "GET":
            return page("form.html")
        bodies.append(body := await request.body())
        if b"Leave" in body:
            return Response(
                status_code=204, headers={"location": f"http://localhost:{request.url.port}/#end"}
            )
        if b"Fail" in body:
            return page("form.html", 422, faults={"note": "Wrong"})
        return page("question.html") if b"Ask" in body else page("form.html", echo="Previewed")

    script = Response(files.file("kit.js").body, media_type="text/javascript")
    routes = [Route("/", page("layout.html")), Route("/assets/kit.js", script)]
    return Starlette(routes=[*routes, Route("/form", form, methods=["GET", "POST"])])


@pytest.fixture
async def dialog_tab(tmp_path):
    """A tab with the open dialog, and the bodies that it posts."""
    bodies = []
    with browser(tmp_path) as tab:
        async with served_app(application(bodies)) as url:
            await tab.open(url)
            await tab.open_dialog("Open")
            yield tab, bodies


async def test_a_file_and_typed_text_survive_errors_and_questions(dialog_tab):
    """The final redirect must also work when it leads to another host."""
    tab, bodies = dialog_tab
    await tab.run(CHOOSE_FILE)
    await tab.open_dialog("Fail")
    await tab.fill({"Note": "typed"})
    await tab.open_dialog("Ask")
    await tab.click("Back")
    await tab.follow("Leave")
    assert b"Ada;Grace" in bodies[-1]
    assert b"typed" in bodies[-1]
    assert len(bodies) == 3
    assert await tab.run("location.hostname + location.hash") == "localhost#end"


async def test_a_text_beyond_its_limit_is_refused_instead_of_cut(dialog_tab):
    tab, _ = dialog_tab
    await tab.focus("Remark")
    await tab.type("Use the back door")
    await tab.until("document.activeElement.maxLength === 10")
    state = await tab.run("[document.activeElement.value, document.activeElement.validity.tooLong]")
    assert state == ["Use the back door", True]


async def test_preview_updates_while_the_field_keeps_its_typed_text(dialog_tab):
    tab, bodies = dialog_tab
    await tab.run("document.querySelector('[name=note]').focus()")
    await tab.type("typed")
    await tab.until("document.querySelector('#echo').textContent === 'Previewed'")
    assert b"preview" in bodies[0]
    assert await tab.run("document.activeElement.value") == "typed"
