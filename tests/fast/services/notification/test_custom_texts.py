"""Tests for organizers' custom mail templates, which use a restricted Jinja syntax: selection by language,
caching, escaping and resource limits.

The sample event's default language is English. A `Draft` is a template's source (mail kind, locale, subject,
text, HTML), and a `CustomText` is its compiled form. `TEMPLATED` lists the mail kinds that can be customized.
"""

from __future__ import annotations

from dataclasses import replace
from email import policy
from email.header import decode_header, make_header
from email.parser import BytesParser
from types import SimpleNamespace
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.support.notification.harness import ORGANIZER, SENDER, SIGNER, TEXTS
from tests.support.notification.mails import notice_data, render_notice
from tests.support.work import lines_at_most
from veltrix.adapters.memory import MemoryNotificationSettings
from veltrix.domain import limits
from veltrix.domain.mail.kinds import TEMPLATED, NoticeKind
from veltrix.formats.encoding.encryption import Person
from veltrix.formats.formatting.formats import language_of
from veltrix.formats.texts import texts
from veltrix.ports.notification.previews import Draft, Letter
from veltrix.ports.notification.settings import NoticeTemplate
from veltrix.services.notification.mail.custom_text_language import (
    TemplateFault,
    compile_template,
    render_custom_template,
)
from veltrix.services.notification.mail.custom_texts import (
    TEMPLATE_VOCABULARY,
    CustomText,
    CustomTextCache,
    samples,
)
from veltrix.services.notification.mail.messages import MessageTexts, compile_message
from veltrix.services.notification.mail.mime import blank
from veltrix.services.notification.mail.previews import TemplatePreviews
from veltrix.services.notification.mail.renderer import Renderer

pytestmark = pytest.mark.extended

PREVIEWS = TemplatePreviews(SENDER, TEXTS)
ADA = Person("Ada Lovelace", "ada@example.org")
ANNA = Person("Anna Müller", "anna@example.org", "de-AT")
LUC = Person("Luc Petit", "luc@example.org", "fr-CA")


def template(
    locale: str, subject: str, kind: str = "reminder", version: int = 1, **overrides: Any
) -> NoticeTemplate:
    body: dict[str, Any] = {"text": "Hi {{ name }}\n{{ seats }}{{ link }}\n", "html": "", "created_ms": 1}
    return NoticeTemplate(ORGANIZER, kind, locale, version, subject, **body | overrides)


async def custom_texts(*saved: NoticeTemplate) -> tuple[CustomTextCache, MemoryNotificationSettings]:
    """Return a loaded cache of these templates, and the store behind it."""
    notification_settings = MemoryNotificationSettings()
    for saved_template in saved:
        await notification_settings.save_template(saved_template)
    cache = CustomTextCache(notification_settings)
    await cache.prepare([ORGANIZER])
    return cache, notification_settings


def subject_for(cache: CustomTextCache, person: Person) -> str:
    """Return the subject of a reminder mail to this person."""
    renderer = Renderer(SENDER, SIGNER, TEXTS, custom_texts=cache)
    mail = render_notice(notice_data(NoticeKind.REMINDER, person), renderer)
    return str(mail.message["subject"])


async def test_recipients_language_takes_precedence_over_custom_wording():
    """The order is the custom text in the recipient's language, the built-in text in that language, then
    the custom text in the event's language.
    """
    english, _ = await custom_texts(template("en", "Mine"))
    assert subject_for(english, ADA) == "Mine"
    assert subject_for(english, ANNA) == "Erinnerung: Herbsttagung & Messe"
    assert subject_for(english, LUC) == "Mine", "exception: custom text beats the newer built-in French"
    multilingual, _ = await custom_texts(
        template("en", "Mine"), template("de", "Meine"), template("de-AT", "Servus"), template("fr", "Mien")
    )
    assert subject_for(multilingual, ANNA) == "Servus"
    assert subject_for(multilingual, replace_locale(ANNA, "de-CH")) == "Meine"
    assert subject_for(multilingual, LUC) == "Mien"
    other_kind, _ = await custom_texts(template("en", "Mine", kind="confirmed"))
    assert subject_for(other_kind, ADA) == "Reminder: Autumn Conference & Fair"
    assert subject_for(other_kind, LUC).startswith("Rappel")


def replace_locale(person: Person, locale: str) -> Person:
    return Person(person.name, person.email, locale)


async def test_template_change_takes_effect_at_the_next_cache_refresh():
    cache, notification_settings = await custom_texts(template("en", "First"))
    assert subject_for(cache, ADA) == "First"
    await notification_settings.save_template(template("en", "Second", version=2, created_ms=2))
    assert subject_for(cache, ADA) == "First"
    await cache.prepare([ORGANIZER])
    assert subject_for(cache, ADA) == "Second"
    await notification_settings.drop_template(ORGANIZER, "reminder", "en")
    await notification_settings.save_template(template("en", "Anew", created_ms=3))
    await cache.prepare([ORGANIZER])
    assert subject_for(cache, ADA) == "Anew"
    await notification_settings.drop_template(ORGANIZER, "reminder", "en")
    await cache.prepare([ORGANIZER])
    assert subject_for(cache, ADA) == "Reminder: Autumn Conference & Fair"


async def test_unusable_template_falls_back_to_the_built_in_text():
    """A template that another release accepted must not block mails."""
    cache, _ = await custom_texts(template("en", "{{ gone }}"))
    assert subject_for(cache, ADA) == "Reminder: Autumn Conference & Fair"


async def test_name_cannot_inject_html_template_syntax_or_headers():
    cache, _ = await custom_texts(template("en", "Mine", html='<p title="{{ name }}">{{ name }}</p>'))
    hostile = Person('<b>{{ title }}</b>\r\nBcc: all@example.org"', "ada@example.org")
    mail = render_notice(
        notice_data(NoticeKind.REMINDER, hostile), Renderer(SENDER, SIGNER, TEXTS, custom_texts=cache)
    )
    assert mail.message["bcc"] is None
    assert "&lt;b&gt;{{ title }}&lt;/b&gt; Bcc: all@example.org&quot;" in mail.html
    assert "<b>" not in mail.html
    assert 'Hi <b>{{ title }}</b> Bcc: all@example.org"' in mail.text


@pytest.mark.parametrize("kind", TEMPLATED)
@pytest.mark.parametrize("locale", ["en", "de", "fr"])
def test_every_mail_kind_has_a_standard_and_a_custom_preview(kind: NoticeKind, locale: str):
    standard = PREVIEWS.preview(Draft(kind, locale, "", ""), None)
    assert standard.subject and standard.text and "</html>" in standard.html
    draft = Draft(kind, locale, "About {{ title }}", "{{ name }} {{ link }} {{ deadline }} {{ seats }}")
    assert PREVIEWS.faults(draft) == []
    assert texts(language_of(locale), "documents")["sample"]["person"] in PREVIEWS.preview(draft, None).text


def test_preview_embeds_ticket_images_as_data_urls():
    """A browser cannot resolve `cid:` references to mail attachments."""
    html = PREVIEWS.preview(Draft("confirmed", "en", "", ""), None).html
    assert "cid:" not in html
    assert html.count('src="data:image/png;base64,iVBOR') == 2


def test_every_variable_can_be_used_in_every_variant():
    source = "".join(
        f"{{{{ {name} }}}}" for name in sorted(TEMPLATE_VOCABULARY.common | TEMPLATE_VOCABULARY.personal)
    )
    for kind in TEMPLATED:
        assert all(TEMPLATE_VOCABULARY.common <= values.keys() for values in samples(kind))
        CustomText(Draft(kind, "en", "{{ title }}", source, source)).render_samples()


TEMPLATE_FRAGMENTS = st.sampled_from(
    [
        "text ",
        "{{ title }}",
        "{{ name }}",
        "{{ venue|upper }}",
        "{{ 'a' * 10**9 }}",
        "{{ 9**9**9 }}",
        "{% if has_link %}",
        "{% if venue == 'x' %}",
        "{% else %}",
        "{% endif %}",
        "{{ title or venue }}",
        "{% for x in range(100) %}",
        "{% for x in range(10**9) %}",
        "{% for x in [1, 2] %}",
        "{% endfor %}",
        "{{ loop.index }}",
        "{{ x }}",
        "{% for x in range(999999999999999999999999) %}",
        "{% set a = title %}",
        "{{ title.__class__ }}",
        "{{ 'x'|center(999999999) }}",
        "{# c #}",
        "{{",
        "}}",
        "{%",
        "\\",
        "\ue000",
        "(" * 90,
        "{% macro m() %}{{ m() }}{% endmacro %}",
        "{{ range(5) }}",
        "{{ not not title }}",
        "{% raw %}{{ x }}{% endraw %}",
    ]
)


@settings(max_examples=300, deadline=None)
@given(st.lists(TEMPLATE_FRAGMENTS, max_size=25) | st.text(max_size=80).map(lambda text: [text]))
def test_any_template_is_rejected_or_rendered_with_limited_work(pieces: list[str]):
    draft = Draft("reminder", "en", "Subject", "x" + "".join(pieces), "".join(pieces))
    try:
        with lines_at_most(10_000_000):
            CustomText(draft).render_samples()
    except TemplateFault as error:
        assert error.fault.field in ("text", "html")


@pytest.mark.parametrize(
    ("arguments", "code"),
    [
        ("*['a' * 9]", "template_no"),
        ("*range(9)", "template_call"),
        ("*[name]", "template_placed"),
        ("**{'chars': title|center(9)}", "template_filter"),
        ("**{title.lower(): 'a'}", "template_call"),
        ("**unknown", "template_unknown"),
    ],
)
def test_unpacked_filter_arguments_are_checked(arguments: str, code: str):
    with pytest.raises(TemplateFault, match=code):
        compile_template("text", "{{ title|trim(" + arguments + ") }}", TEMPLATE_VOCABULARY, html=False)


@pytest.mark.parametrize("arguments", ["*['!']", "*'!'", "**{'chars': '!'}"])
def test_harmless_unpacked_filter_arguments_keep_working(arguments: str):
    template = compile_template(
        "text", "{{ title|trim(" + arguments + ") }}", TEMPLATE_VOCABULARY, html=False
    )
    assert template.render(title="Fair!") == "Fair"


def test_filtering_a_long_literal_counts_as_many_steps():
    source = "{% for a in ['x '] %}{% for b in range(999) %}{% if a|title %}{% endif %}" + "{% endfor %}" * 2
    compile_template("text", source, TEMPLATE_VOCABULARY, html=False)
    with pytest.raises(TemplateFault, match="template_steps"):
        compile_template("text", source.replace("x ", "x " * 10_000), TEMPLATE_VOCABULARY, html=False)


def test_largest_accepted_template_stays_within_the_output_limit():
    loops = "{% for a in range(100) %}" + "y" * 1_900 + "{% endfor %}"
    largest_template = compile_template("text", loops, TEMPLATE_VOCABULARY, html=False)
    text = render_custom_template("text", largest_template, {})
    assert len(text) == 190_000 <= limits.TEMPLATE_OUTPUT_MAX_CHARS
    with pytest.raises(TemplateFault, match="template_long"):
        compile_template("text", loops.replace("(100)", "(110)"), TEMPLATE_VOCABULARY, html=False)
    values = dict.fromkeys(TEMPLATE_VOCABULARY.common, "v" * limits.TEXT_MAX_CHARS)
    repeated_title = compile_template("html", "{{ title|title }}" * 300, TEMPLATE_VOCABULARY, html=True)
    assert len(render_custom_template("html", repeated_title, values)) <= limits.TEMPLATE_OUTPUT_MAX_CHARS


def test_custom_template_is_rendered_once_for_all_recipients():
    custom = CustomText(Draft("reminder", "en", "Mine", "{{ name }}{{ seats }}"))
    calls: list[str] = []
    original_render = custom.render

    def counting_render(values: Any) -> Any:
        calls.append("rendered")
        return original_render(values)

    class SingleTextCache(CustomTextCache):
        def find(self, *_: str) -> CustomText:
            return custom

    custom.render = counting_render  # type: ignore[method-assign] # to count
    renderer = Renderer(SENDER, SIGNER, TEXTS, custom_texts=SingleTextCache())
    for number in range(5):
        person = replace_locale(ADA, "en")
        person.name = f"Guest {number}"
        render_notice(notice_data(NoticeKind.REMINDER, person), renderer)
    assert calls == ["rendered"]


@pytest.mark.parametrize("prefix_length", range(0, 60, 7))
def test_header_folding_keeps_spaces_in_subject_and_sender_name(prefix_length):
    prefix = "Sie sind für acht Termine im großen Haus angemeldet: "[-prefix_length:].lstrip()
    subject = f"{prefix}Töpferkurs für Anfänger im März"
    name = "Töpferei für große und kleine Anfänger in Köln"
    previews = TemplatePreviews(replace(SENDER, name=name), TEXTS)
    raw = previews.letter(
        Letter(subject, "Text", "<p>Text</p>", "de"), "ada@example.org", "ltr_1", created_ms=0
    )
    assert BytesParser(policy=policy.default).parsebytes(raw)["subject"] == subject
    sender = str(make_header(decode_header(BytesParser().parsebytes(raw)["from"])))
    assert sender.startswith(f"{name} <")
    assert max(map(len, raw.split(b"\r\n\r\n")[0].splitlines())) <= 78


def test_unclosed_comment_is_literal_text():
    """Markdown heading anchors such as `{#plan}` look like the start of a comment."""
    template = compile_template(
        "text", "{# note #}Plan {#plan} {{ title }} {#end}", TEMPLATE_VOCABULARY, html=False
    )
    assert render_custom_template("text", template, {"title": "A"}) == "Plan {#plan} A {#end}"


@pytest.mark.parametrize("kind", ["reminder", "message"])
def test_paragraphs_of_a_right_to_left_text_have_their_direction(kind):
    previews = TemplatePreviews(SENDER, TEXTS)
    assert '<p dir="auto"' in previews.preview(Draft(kind, "he", "Subject", "להתראות"), None).html
    assert "dir=" not in previews.preview(Draft(kind, "en", "Subject", "See you"), None).html


@pytest.mark.parametrize("source", ["Do not unsubscribe.", "Hi {# unsubscribe #}", "{#top} {{unsubscribe}}"])
def test_message_has_exactly_one_unsubscribe_link(source):
    message = compile_message(Draft(NoticeKind.MESSAGE, "en", "Hi", source))
    _, text, _ = message.with_blanks(next(samples(NoticeKind.MESSAGE)))
    assert text.count(blank("unsubscribe")) == 1


async def test_full_cache_keeps_the_templates_of_the_current_batch(monkeypatch):
    monkeypatch.setattr("veltrix.services.notification.mail.custom_texts._ORGANIZERS_MAX", 2)
    cache, _ = await custom_texts(template("en", "Mine"))
    await cache.prepare(["second"])
    await cache.prepare([ORGANIZER, "third"])
    assert subject_for(cache, ADA) == "Mine"
    await cache.prepare(["fourth"])
    assert subject_for(cache, ADA) != "Mine", "the cache is bounded"


async def test_full_cache_keeps_the_messages_of_the_current_batch():
    """A message that is missing from the cache counts as stopped, so its mails would be dropped."""
    notices: list[Any] = [
        SimpleNamespace(seq=seq, organizer=ORGANIZER, kind=NoticeKind.MESSAGE)
        for seq in range(1, limits.MESSAGES_CACHED + 3)
    ]
    cache = MessageTexts()
    await cache.prepare(notices)
    assert len(cache._by_seq) == len(notices)
    await cache.prepare(notices[:1])
    assert len(cache._by_seq) == limits.MESSAGES_CACHED
