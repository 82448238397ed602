"""Tests for the UI kit's Jinja macros and for server-side support of dialogs."""

import re

from jinja2 import ChoiceLoader, DictLoader

from tests.support.console.browsing import running_console
from veltrix.pages.kit.page_files import PageFiles

EVERY_MACRO = """
{{ kit.field("a", text, hint=text, optional=true) }} {{ kit.textarea("b", text) }}
{{ kit.select("c", text, [(1, text), (2, "two")]) }} {{ kit.stepper("d", text, max=4) }}
{{ kit.drop("e", text, text) }}
{% call kit.group("f", text, text, "pick") %}
  {% call kit.radio("f", 1, text, text) %}{{ kit.checkbox("g", text, or_empty=true) }}{% endcall %}
{% endcall %}
{{ kit.summary_row(text, text, "/") }} {{ kit.figure(text, text) }} {{ kit.bar(1, 0, text) }}
{{ kit.fact(text, month=text, day=3) }} {{ kit.empty(text, "people", text) }} {{ kit.toast(text) }}
{{ kit.notice(text, title=text) }} {{ kit.copy_button(text) }} {{ kit.pagination("?a", "?b") }}
{% call kit.menu("m", text, "plain") %}
{{ kit.menu_item(text, "/", "copy", text, post={"id": text}) }}{% endcall %}
{{ kit.avatar(text) }} {{ kit.row_title(text, "/", text) }} {{ kit.button(text, icon="plus", data_id=text) }}
"""


def render(source, **values):
    files = PageFiles("veltrix.pages.site", "/assets")
    files.environment.loader = ChoiceLoader([DictLoader({"page.html": source}), files.environment.loader])
    return files.render("page.html", "en", values).decode()


def test_macros_escape_content_and_attributes_exactly_once():
    text = '"><script>'
    html = render(EVERY_MACRO, text=text, fields=dict.fromkeys("abd", text), faults={"a": text, "f": text})
    assert "&#34;&gt;&lt;script&gt;" in html
    assert "<script" not in html
    assert "&amp;" not in html, "nothing is escaped twice"
    assert "&lt;s" not in html.replace("&lt;script", ""), "the macros' own tags are not escaped"


def test_form_sends_the_token_against_forgery_with_its_hidden_fields():
    html = render("""{% call kit.form("/a?b&c", {"key": 7}, class="row") %}x{% endcall %}""", csrf="token")
    assert '<form method="post" action="/a?b&amp;c" class="row">' in html
    assert re.findall(r'name="(\w+)" value="(\w+)"', html) == [("csrf", "token"), ("key", "7")]


def test_field_references_its_hint_and_error_and_keeps_its_value():
    html = render('{{ kit.field("n", "Name", hint="Hint") }}', values={"n": "Ada"}, errors={"n": "Wrong"})
    (described,) = re.findall(r'aria-invalid="true" aria-describedby="([^"]+)"', html)
    assert [re.findall(rf'id="{name}">(\w+)<', html) for name in described.split()] == [["Wrong"], ["Hint"]]
    assert 'value="Ada"' in html


async def test_dialog_request_gets_204_with_location_instead_of_a_redirect():
    """The dialog script sends this header, and navigates itself.

    The redirect is due to the missing sign-in.
    """
    async with running_console() as (platform, _, _browser):
        for headers, status in (({}, 303), ({"veltrix-dialog": "1"}, 204)):
            response = await platform.client(**headers).get("/console/team/new")
            assert (response.status_code, response.headers["location"]) == (status, "/console/sign-in")
