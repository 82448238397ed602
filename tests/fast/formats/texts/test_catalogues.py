"""Tests that the gettext catalogues work with translators' tools, and that a faulty translation breaks no
page.

Most tests build a catalogue of two texts in a temporary folder, where `SOURCE` names the English template.
`translate` writes a language's .po file, `faults` yields the catalogue checker's complaints, and `update`
applies text changes to all files.
"""

import shutil
from gettext import c2py

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

import veltrix.formats.texts
from scripts.catalogues import FOLDER, SOURCE, by_key, faults, follow_sources, forms, read, update
from tests.support.languages import round_trip, translate
from veltrix.formats.texts import CATALOGUES, LANGUAGES, as_message_template, texts
from veltrix.formats.texts.catalogues import Entry, entries, is_usable

pytestmark = pytest.mark.extended

TEMPLATE = r"""msgid ""
msgstr "Content-Type: text/plain; charset=UTF-8\n"

#. {name} is a person's name.
msgctxt "pages/hello"
msgid "Hello {name}"
msgstr ""

#. {count} is a number of tickets.
msgctxt "pages/tickets"
msgid "One ticket"
msgid_plural "{count} tickets"
msgstr[0] ""
msgstr[1] ""
"""
POLISH = {"pages/hello": ["Cześć {name}"], "pages/tickets": ["Bilet", "{count} bilety", "{count} biletów"]}


@pytest.fixture
def load(tmp_path, monkeypatch):
    """Return an uncached version of `texts` that reads the catalogues in `tmp_path`."""

    def uncached(language, part="pages"):
        with monkeypatch.context() as patch:
            patch.setattr(veltrix.formats.texts, "_FOLDER", tmp_path)
            patch.setattr(veltrix.formats.texts, "LANGUAGES", (language,))
            patch.setattr(veltrix.formats.texts, "_sources", veltrix.formats.texts._sources.__wrapped__)
            return texts.__wrapped__(language, part)

    return uncached


@pytest.fixture
def folder(tmp_path):
    (tmp_path / "attendees").mkdir()
    (tmp_path / "attendees" / SOURCE).write_text(TEMPLATE, "utf-8")
    return tmp_path / "attendees"


def write_polish_catalogue(folder, translations=POLISH):
    return translate(folder, "pl", lambda key, *_: translations.get(key))


def test_polish_plurals_work_from_the_catalogue_alone(folder, load):
    write_polish_catalogue(folder)
    formatted = [load("pl")["tickets"].format(count=count) for count in (1, 2, 5, 12, 22, "1 002")]
    assert formatted == ["Bilet", "2 bilety", "5 biletów", "12 biletów", "22 bilety", "1 002 bilety"]
    assert list(faults(folder)) == []


@pytest.mark.parametrize("language", ["ar", "cs", "es", "he", "it", "ja", "nl", "pt-BR", "ru", "uk"])
def test_a_number_gets_the_form_that_gettext_would_choose(folder, load, language):
    """Forms are stored by CLDR category for use in JavaScript, so the mapping must match gettext's."""
    path = translate(folder, language, lambda _key, _english, count: [*map(str, range(count))])
    index_of = c2py(read(path).plural_expr)
    text = load(language)["tickets"]
    assert [int(text.format(count=count)) for count in range(1_200)] == [*map(index_of, range(1_200))]


def test_a_missing_text_is_english_with_english_plurals(folder, load):
    """Japanese has no singular. Only German and French must be complete."""
    translate(folder, "ja", lambda key, *_: {"pages/hello": ["{name}様"]}.get(key))
    assert (load("ja")["hello"], load("ja")["tickets"].format(count=1)) == ("{name}様", "One ticket")
    assert list(faults(folder)) == []
    translate(folder, "de", lambda *_: None)
    assert next(faults(folder)).startswith("de.po: pages/hello is missing")


@pytest.mark.parametrize(
    "wrong",
    ["Cześć", "{imię}", "{name} {0}", "{name.upper}", "{name:9}", "{name} {", "{{name}}", "{name}{% if %}",
     "<b>{name}</b>", "{name}\nCześć", "{name}\r", "{name}\ue000link\ue001"],
)  # fmt: skip
def test_a_wrong_translation_is_reported_and_replaced_by_english(folder, load, wrong):
    """The other texts stay translated."""
    write_polish_catalogue(folder, POLISH | {"pages/hello": [wrong]})
    assert (load("pl")["hello"], load("pl")["tickets"].format(count=1)) == ("Hello {name}", "Bilet")
    [fault] = faults(folder)
    assert "pages/hello is not usable" in fault


@given(st.lists(st.sampled_from(["{name}", "{", "}", "name", "%", "#", "<", "!r", " "])).map("".join))
@example("{name}%")
def test_usable_translation_only_substitutes_its_placeholders(translation):
    if is_usable(Entry("pages/hello", ["Hello {name}"], [translation])):
        assert translation.format(name="Ada") == translation.replace("{name}", "Ada")
        assert not set("{}<") & set(as_message_template(translation).replace("{{ name }}", ""))


@pytest.mark.parametrize("formula", ["", "n/0+", "7; ", "((("])
def test_a_wrong_plural_formula_is_reported_and_gives_english(folder, load, formula):
    """A missing formula is an error too, although Babel would assume the language's default."""
    path = write_polish_catalogue(folder)
    header = f" plural={formula}" if formula else " rule="
    path.write_text(path.read_text("utf-8").replace(" plural=", header), "utf-8")
    assert load("pl")["tickets"].format(count=5) == "5 tickets"
    assert "Plural-Forms" in next(faults(folder))


@pytest.mark.parametrize(
    ("right", "wrong", "encoding", "expected"),
    [
        ("", "", "cp1250", "pl.po: wrong encoding"),
        ('"Bilet"', '"Bilet', "utf-8", "invalid syntax"),
        ('"Bilet"', '"Bilet"\nulgowy', "utf-8", "invalid syntax"),
        ("nplurals=3", "nplurals=INTEGER", "utf-8", "copy the header"),
        ('"Bilet"', '""', "utf-8", "fill in every form"),
        ("Bilet", r"Bilet\n", "utf-8", "remove the line break"),
        ("Cześć {", "Cześć {\u200f", "utf-8", r"give 'Cześć {\u200fname}' the placeholders"),
    ],
)
def test_a_usual_mistake_is_reported_with_its_remedy(folder, right, wrong, encoding, expected):
    """Translators get no traceback."""
    path = write_polish_catalogue(folder)
    path.write_text(path.read_text("utf-8").replace(right, wrong), encoding)
    [fault] = faults(folder)
    assert expected in fault


def test_catalogue_with_byte_order_mark_and_crlf_is_read(folder, load):
    path = write_polish_catalogue(folder)
    original = path.read_text("utf-8")
    path.write_text(original, "utf-8-sig", newline="\r\n")
    assert (list(faults(folder)), load("pl")["tickets"].format(count=2)) == ([], "2 bilety")
    update(folder, {})
    assert load("pl")["hello"] == "Cześć {name}"


@pytest.mark.parametrize("name", ["PL.po", "jp.po", "pl (1).po"])
def test_a_misnamed_file_is_reported(folder, name):
    """The name becomes the language's tag."""
    write_polish_catalogue(folder).rename(folder / name)
    assert "the language is unknown" in next(faults(folder))


def test_a_changed_english_text_needs_a_new_translation(folder, load):
    """The old translation is kept as a fuzzy suggestion."""
    path = write_polish_catalogue(folder)
    (folder / SOURCE).write_text(TEMPLATE.replace("Hello", "Goodbye"), "utf-8")
    assert load("pl")["hello"] == "Goodbye {name}"
    update(folder, {})
    message = by_key(read(path))["pages/hello"]
    assert (message.fuzzy, message.string) == (True, "Cześć {name}")
    assert (load("pl")["hello"], load("pl")["tickets"].format(count=1)) == ("Goodbye {name}", "Bilet")


@pytest.mark.parametrize(
    ("comment", "unexplained"),
    [([], ["{count}", "{day}"]), (["{day} is a date."], ["{count}"]), (["{day}: date", "{count}: 2"], [])],
)
def test_a_placeholder_that_no_comment_explains_is_reported(folder, comment, unexplained):
    """`{count}` occurs only in the plural form, and must be explained too."""
    update(folder, {"pages/left": {"en": ["One left on {day}", "{count} left on {day}"], "comment": comment}})
    assert [fault.split(": ")[1] for fault in faults(folder)] == [
        f"pages/left does not explain {placeholder}" for placeholder in unexplained
    ]


def test_a_text_that_moves_to_the_other_catalogue_keeps_its_translation(folder, load):
    """Files from an earlier release work as they are, and after the script has updated them."""
    header, hello, tickets = TEMPLATE.split("\n\n")
    organizers = folder.with_name("organizers")
    organizers.mkdir()
    (organizers / SOURCE).write_text(header, "utf-8")
    paths = write_polish_catalogue(folder), write_polish_catalogue(organizers)
    (folder / SOURCE).write_text(f"{header}\n\n{hello}", "utf-8")
    (organizers / SOURCE).write_text(f"{header}\n\n{tickets}", "utf-8")
    assert load("pl")["tickets"].format(count=5) == "5 biletów"
    follow_sources(folder.parent)
    assert [list(by_key(read(path))) for path in paths] == [["pages/hello"], ["pages/tickets"]]
    assert load("pl")["tickets"].format(count=5) == "5 biletów"


def test_texts_are_added_to_their_group_and_removed(folder, load):
    """Two branches that add texts to different groups do not conflict."""
    path = write_polish_catalogue(folder)
    update(
        folder, {"kit/save": {"en": ["Save"]}, "pages/yes": {"en": ["Yes"], "pl": ["Tak"]}, "pages/hello": {}}
    )
    assert list(by_key(read(path))) == ["pages/tickets", "pages/yes", "kit/save"]
    assert load("pl")["yes"] == "Tak"


def test_every_text_is_the_same_after_a_round_trip_through_translate_toolkit(tmp_path, load):
    """Veltrix's parser must also agree with Babel on the rewritten files."""
    parts = set()
    for name in CATALOGUES:
        for path in shutil.copytree(FOLDER / name, tmp_path / name).iterdir():
            round_trip(path)
            by_babel = {
                key: (*forms(message.id), *forms(message.string))
                for key, message in by_key(read(path)).items()
                if not message.fuzzy
            }
            parts |= {key.partition("/")[0] for key in by_babel}
            parsed_entries = [entry for part in parts for entry in entries(path.read_text("utf-8"), part)]
            assert {entry.key: (*entry.source, *entry.forms) for entry in parsed_entries} == by_babel
    assert {"pages", "console"} < parts
    for language in LANGUAGES:
        assert [load(language, part) for part in parts] == [texts(language, part) for part in parts]


@pytest.mark.parametrize("name", ["jp", "pt-BR", "pl copy", "._pl", "en", "root"])
def test_a_misnamed_catalogue_adds_no_language(folder, monkeypatch, name):
    """Listing an unknown language would break every page that names the languages."""
    shutil.copy(write_polish_catalogue(folder), folder / f"{name}.po")
    monkeypatch.setattr(veltrix.formats.texts, "_FOLDER", folder.parent)
    assert veltrix.formats.texts._languages("attendees") == ("en", "pl")
