"""The part of Markdown that descriptions use."""

from __future__ import annotations

import time

import pytest

from veltrix.formatting.markdown import markdown_to_html, markdown_to_text

LINK = 'target="_blank" rel="noopener nofollow"'


def test_everything_that_can_be_formatted():
    """As a page and as plain text."""
    text = "# Talks\nTwo **good** days,\n*all* welcome.\n\n- One\n- Two\n\n1. Come\n2. See\n\n[Map](https://example.org/map)"
    assert markdown_to_html(text).split("\n") == [
        "<h3>Talks</h3>",
        "<p>Two <b>good</b> days,<br>",
        "<i>all</i> welcome.</p>",
        "<ul><li>One</li><li>Two</li></ul>",
        "<ol><li>Come</li><li>See</li></ol>",
        f'<p><a href="https://example.org/map" {LINK}>Map</a></p>',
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
        "---",
        "[x](javascript:alert(1)) [y](data:text/html,x) [z](/console)",
        "Ends with [ or ** or ](",
    ],
)
def test_other_text_stays_as_it_was_typed(text):
    """No mark that somebody did not mean, and no HTML."""
    assert markdown_to_html(text).unescape() == f"<p>{text}</p>"
    assert markdown_to_html(text).count("<") == 2
    assert markdown_to_text(text) == text


@pytest.mark.parametrize(
    ("text", "address", "shown", "rest"),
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
def test_addresses_become_links(text, address, shown, rest):
    """Without the punctuation of the sentence."""
    assert markdown_to_html(text) == f'<p><a href="{address}" {LINK}>{shown}</a>{rest}</p>'


def test_links_are_safe():
    """Nobody leaves an attribute, and a link leads where it says."""
    made = markdown_to_html('[a"b](https://x.y/"onclick=1) **[c](https://x.y)** https://x.y/"><img src=x>')
    assert "<img" not in made
    assert 'href="https://x.y/"onclick' not in made
    assert f'<b><a href="https://x.y" {LINK}>c</a></b>' in made


@pytest.mark.parametrize(
    "part", ["[", "[a](", "**a ", "*a ", "a@", "a.", "https://", "www.", "*", "](", "- ", "[a](https://", " "]
)
def test_hostile_text_takes_no_longer(part):
    """The longest description of any kind takes about as long as plain text, which is some milliseconds."""
    text = (part * 10_000)[:10_000]
    begin = time.process_time()
    markdown_to_html(text)
    markdown_to_text(text)
    assert time.process_time() - begin < 0.5
