"""Tests of rendering event descriptions, written in a subset of Markdown, as HTML and as plain text."""

from __future__ import annotations

import random
import re
from xml.etree import ElementTree

import pytest

from tests.support.work import assert_linear, lines_at_most
from veltrix.formats.formatting.markdown import markdown_to_html, markdown_to_text

LINK_ATTRIBUTES = 'target="_blank" rel="noopener nofollow"'


def test_basic_formatting_renders_as_html_and_as_plain_text():
    text = "# Talks\nTwo **good** days,\n*all* welcome.\n\n- One\n- Two\n\n1. Come\n2. See\n\n[Map](https://example.org/map)"
    assert markdown_to_html(text).split("\n") == [
        "<h3>Talks</h3>",
        "<p>Two <b>good</b> days,<br>",
        "<i>all</i> welcome.</p>",
        "<ul><li>One</li><li>Two</li></ul>",
        "<ol><li>Come</li><li>See</li></ol>",
        f'<p><a href="https://example.org/map" {LINK_ATTRIBUTES}>Map</a></p>',
    ]
    assert markdown_to_text(text) == (
        "Talks\n\nTwo good days,\nall welcome.\n\n- One\n- Two\n\n1. Come\n2. See\n\nMap (https://example.org/map)"
    )


@pytest.mark.parametrize(
    "text",
    [
        "Liebe Besucher*innen und Helfer*innen",
        "3. October: doors open",
        "2 * 3 * 4 = 24, snake_case_name, C:\\_files",
        "Price* from 5 €, *reduced",
        "#harbour27 and -5 °C",
        "<b>no</b> & <script>alert(1)</script>",
        "--",
        "1. Mai: Tanz",
        "3. bis 5. Oktober",
        "§ 3 Haftung",
        "o sole mio",
        "z. B. Schuhe",
        "A. Müller",
        "+ 5 € fee",
        "> 10 people: 5 €",
        "Lehrer_innen und Schüler_innen, Frauen* und Männer*",
        "Wie geht`s, wie steht`s? ~5 km or ~6 km &amp; more",
        "Name: ____ Date: ____, \\\\server\\share",
        "Hotel*** or Hotel****, f***ing s***t",
        "[Venue]: Berlin",
        "•••",
        "[x](javascript:alert(1)) [y](data:text/html,x) [z](/console)",
        "Ends with [ or ** or ](",
    ],
)
def test_text_that_only_resembles_markup_stays_literal(text):
    assert markdown_to_html(text).unescape() == f"<p>{text}</p>"
    assert markdown_to_html(text).count("<") == 2
    assert markdown_to_text(text) == text


@pytest.mark.parametrize(
    ("text", "address", "label", "rest"),
    [
        (
            "https://example.org/a?b=1&c=2.",
            "https://example.org/a?b=1&amp;c=2",
            "https://example.org/a?b=1&amp;c=2",
            ".",
        ),
        ("www.example.org, or", "https://www.example.org", "www.example.org", ", or"),
        ("ask@example.org!", "mailto:ask@example.org", "ask@example.org", "!"),
        ("https://example.org/a_(b)", "https://example.org/a_(b)", "https://example.org/a_(b)", ""),
    ],
)
def test_urls_and_emails_are_linked_without_trailing_punctuation(text, address, label, rest):
    assert markdown_to_html(text) == f'<p><a href="{address}" {LINK_ATTRIBUTES}>{label}</a>{rest}</p>'


def test_link_cannot_inject_attributes_or_tags():
    html = markdown_to_html('[a"b](https://x.y/"onclick=1) **[c](https://x.y)** https://x.y/"><img src=x>')
    assert "<img" not in html
    assert 'href="https://x.y/"onclick' not in html
    assert f'<b><a href="https://x.y" {LINK_ATTRIBUTES}>c</a></b>' in html


@pytest.mark.parametrize(
    "part", ["[", "[a](", "**a ", "*a ", "a@", "a.", "https://", "www.", "*", "](", "- ", "[a](https://", " "]
)
def test_pathological_input_renders_with_linear_work(part):
    def render(length):
        text = (part * length)[:length]
        markdown_to_html.__wrapped__(text)  # without the cache
        markdown_to_text.__wrapped__(text)

    with lines_at_most(500_000):
        render(10_000)
    assert_linear(render, 20_000)


def compact_html(text):
    return re.sub(f' {LINK_ATTRIBUTES}|\n| align="left"', "", markdown_to_html(text))


@pytest.mark.parametrize("bullet", [*"\uf0b7\uf0a7\uf0d8\uf0fc·•●○■◦⁃o§Øü➢-*+–"])
@pytest.mark.parametrize("gap", ["\t", "\u00a0" * 6 + " "])
@pytest.mark.parametrize("end", ["\r\n", "\r\n\r\n", "\n\u00a0\n", "\u2028"])
def test_pasted_bullets_make_one_list(bullet, gap, end):
    text = f"{bullet}{gap}Shoes{end}{bullet}{gap}Water"
    assert compact_html(text) == "<ul><li>Shoes</li><li>Water</li></ul>"
    assert markdown_to_text(text) == "- Shoes\n- Water"


@pytest.mark.parametrize(
    ("text", "html"),
    [
        ("•\tA\no\tB\n§\tC\n•\tD", "<ul><li>A<ul><li>B<ul><li>C</li></ul></li></ul></li><li>D</li></ul>"),
        ("1.\tA\r\n\r\n2.\tB\r\n\r\n3.\tC", "<ol><li>A</li><li>B</li><li>C</li></ol>"),
        ("1) A\na) B\nb) C\n2) D", '<ol><li>A<ol type="a"><li>B</li><li>C</li></ol></li><li>D</li></ol>'),
        ("I. A\nII. B", '<ol type="I"><li>A</li><li>B</li></ol>'),
        ("h) A\ni) B", '<ol type="a" start="8"><li>A</li><li>B</li></ol>'),
        ("4. A\n5. B", '<ol start="4"><li>A</li><li>B</li></ol>'),
        ("1. A\n1. B", "<ol><li>A</li><li>B</li></ol>"),
        ("1. A\n- B\n2. C", "<ol><li>A<ul><li>B</li></ul></li><li>C</li></ol>"),
        ("1. A\n\nB\n\n2. C", '<ol><li>A</li></ol><p>B</p><ol start="2"><li>C</li></ol>'),
        ("1. A\n\n2. Mai: B", "<ol><li>A</li></ol><p>2. Mai: B</p>"),
        ("1. Eva\n2. Jan", "<ol><li>Eva</li><li>Jan</li></ol>"),
        ("3. Oktober\n4. Oktober", "<p>3. Oktober<br>4. Oktober</p>"),
        ("- A\n  - B\n\n  C\n- D", "<ul><li>A<ul><li>B</li></ul><p>C</p></li><li>D</li></ul>"),
        ("•\tA\vB\n•\tC", "<ul><li>A<br>B</li><li>C</li></ul>"),
        ("- A\nB\n\n    C", "<ul><li>A</li></ul><p>B</p><p>C</p>"),
        ("A\n===\n## B ##\n# C#", "<h3>A</h3><h3>B</h3><h3>C#</h3>"),
        ("A\n\n---\n* * *", "<p>A</p><hr><hr>"),
        ("> A\n> - B", "<blockquote><p>A</p><ul><li>B</li></ul></blockquote>"),
        ("```\n- <A>\n```\n`*b*`", "<pre><code>- &lt;A&gt;</code></pre><p><code>*b*</code></p>"),
        (
            "|A|B|\n|-|-:|\n|*c*|5|",
            '<table><tr><th>A</th><th align="right">B</th></tr>'
            '<tr><td><i>c</i></td><td align="right">5</td></tr></table>',
        ),
        (
            "**Alle Teilnehmer*innen** *Helfer*innen*",
            "<p><b>Alle Teilnehmer*innen</b> <i>Helfer*innen</i></p>",
        ),
        ("**Wichtig: **Schuhe", "<p><b>Wichtig: </b>Schuhe</p>"),
        ("A. Müller\nB. Meier (Kasse)", "<p>A. Müller<br>B. Meier (Kasse)</p>"),
        ("Eintritt 5 €*\n\n* ermäßigt", "<p>Eintritt 5 €*</p><p>* ermäßigt</p>"),
        ("**Frauen* first**, **Price:**10", "<p><b>Frauen* first</b>, <b>Price:</b>10</p>"),
        (
            "***a*** **b *c*** _d_ __e__ ~~f~~",
            "<p><i><b>a</b></i> <b>b <i>c</i></b> <i>d</i> <b>e</b> <s>f</s></p>",
        ),
        ("*reduced\n10 €*", "<p>*reduced<br>10 €*</p>"),
        ("\\*a\\*\n1\\. b \uf0e0 c", "<p>*a*<br>1. b → c</p>"),
        ('[A [1]](https://x.y/a_(b) "T")', '<p><a href="https://x.y/a_(b)">A [1]</a></p>'),
        ("<https://x.y/_a_>", '<p><a href="https://x.y/_a_">https://x.y/_a_</a></p>'),
        ("![Map](https://x.y/m.png)", '<p><a href="https://x.y/m.png">Map</a></p>'),
        ("[A][1]\n\n[1]: https://x.y", '<p><a href="https://x.y">A</a></p>'),
    ],
)
def test_markdown_and_word_processor_lists_render_as_expected(text, html):
    assert compact_html(text) == html


def test_plain_text_keeps_the_structure():
    text = "3.\t**A**\na)\t<https://x.y>\n4.\t[B](mailto:b@x.y)\n\n> C\n\nD|E\n-|-\n1|2"
    assert markdown_to_text(text) == "3. A\n   a) https://x.y\n4. B (b@x.y)\n\n> C\n\nD | E\n1 | 2"


def test_any_text_becomes_well_formed_html_with_all_its_words():
    """Only allowed tags and attributes appear, and links use only https or mailto."""
    pieces = [*'*_`~[]()<>\\|#&"! \t\n\n•', "**", "\n- ", "\n1. ", "\n  ", "\n> ", "\n-|-\n", "<img src=x>"]
    pieces += ["](https://x.y) ", "](javascript:x)", " a@x.y ", "<https://x.y>", *[" word "] * 6]
    tags = {"div", "p", "br", "b", "i", "s", "a", "code", "pre", "h3", "hr", "ul", "ol", "li", "blockquote"}
    generator = random.Random(52)
    for _ in range(1_500):
        text = "".join(generator.choices(pieces, k=generator.randrange(25)))
        html = re.sub("<([bh]r)>", r"<\1/>", markdown_to_html(text))
        for element in ElementTree.fromstring(f"<div>{html}</div>").iter():
            assert element.tag in tags | {"table", "tr", "th", "td"}, text
            assert set(element.attrib) <= {"href", "target", "rel", "start", "type", "align"}, text
            assert element.get("href", "https://").startswith(("https://", "mailto:")), text
        assert html.count("word") == markdown_to_text(text).count("word") == text.count("word"), text


@pytest.mark.parametrize(
    "text", ["*Bring*\n\n* shoes", "5 €*\n\n* shoes\n* hat", "A. Bring shoes\nB. Come early"]
)
def test_lists_that_resemble_footnotes_or_names_stay_lists(text):
    """A starred line is a footnote only if it stands alone and an earlier star refers to it."""
    assert "<li>" in markdown_to_html(text)


def test_repeated_link_references_cannot_inflate_the_output():
    text = "[a][]" * 1_900 + "\n\n[a]: https://x.y/" + "z" * 490
    assert len(markdown_to_html(text)) < 10 * len(text)
