"""Tests for the MIME helpers: texts with placeholders ("blanks"), encodings and name sanitizing."""

from __future__ import annotations

import email
import email.policy
import quopri
from email.header import decode_header, make_header
from email.utils import unquote

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from veltrix.services.notification.mail import mime
from veltrix.services.notification.mail.mime import TextWithBlanks, blank, plain_and_html, quoted_printable

ANY_TEXT = st.text(st.characters(exclude_categories=["Cs"]), max_size=300)
# Text as organizers and templates write it, with line feeds as the only line separator.
MULTILINE_TEXT = st.text(
    st.characters(exclude_categories=["Cs", "Cc", "Zl", "Zp"], include_characters="\n\t")
)


def decoded(quoted: str) -> str:
    """Decode quoted-printable text."""
    return quopri.decodestring(quoted.encode("ascii")).decode().replace("\r\n", "\n")


@given(before=MULTILINE_TEXT, value=MULTILINE_TEXT, after=MULTILINE_TEXT)
@example(before="ends in space ", value="", after="\nnext")
@example(before="x" * 75, value="y" * 75, after="z" * 75)
@example(before="x" * 75 + "x", value="yy", after="zzz")
@example(before="x" * 72 + "=x", value="x" * 74 + " x", after="")
@example(before="x" * 76, value="=", after="\n")
@example(before="é" * 40 + "\n", value=" lead and trail ", after=" ")
def test_filled_template_round_trips_within_the_line_limit(before, value, after):
    before, after = mime.without_blanks(before), mime.without_blanks(after)
    template = TextWithBlanks(f"{before}{blank('value')}{after}")
    quoted = quoted_printable(template.fill({"value": value}))
    assert decoded(quoted) == f"{before}{value}{after}"
    assert quoted.isascii()
    lines = quoted.split("\r\n")
    assert max(len(line) for line in lines) <= 76
    assert all("\n" not in line and "\r" not in line for line in lines)


def test_every_line_ending_becomes_crlf():
    assert quoted_printable("a\r\nb\nc\rd\n") == "a\r\nb\r\nc\r\nd\r\n"


@given(value=MULTILINE_TEXT)
@example(value="<b>\"'")
def test_values_in_html_are_escaped(value):
    text = TextWithBlanks(f'<a href="{blank("value")}">').fill({"value": plain_and_html(value)[1]})
    inner = text.removeprefix('<a href="').removesuffix('">')
    assert not set(inner) & set("<>\"'")


def test_template_lists_its_placeholders_and_requires_all_values():
    template = TextWithBlanks(f"Hello {blank('name')}, {blank('seats')}")
    assert template.blanks == {"name", "seats"}
    with pytest.raises(KeyError):
        template.fill({"name": "Ada"})


HOSTILE_NAMES = [
    "\r\nBcc: victim@example.org",
    "Ada\nSubject: x",
    "Ada\x00\x0b\x0c\x85\u2028\u2029Bcc: y",
    '"quoted" \\back\\',
    "=?utf-8?b?QWRh?=",
    "👩‍👩‍👧‍👦 Família",
    "عمر الخيام",
    "\u202egnp.exe",
    "A" * 500,
    "é" * 500,
    "Ada <ada@example.org>, Bob",
    "",
    "   ",
    "\ue000name\ue001",
]


def parse_header(rendered: str, name: str = "To") -> email.message.EmailMessage:
    """Parse a message with this header, so that any injected headers show up too."""
    raw = f"{name}: {rendered}\r\n\r\nbody".encode()
    return email.message_from_bytes(raw, policy=email.policy.default)


@given(name=st.one_of(st.sampled_from(HOSTILE_NAMES), ANY_TEXT))
@example(name="\r\nBcc: victim@example.org")
def test_display_name_cannot_inject_headers_or_addresses(name):
    rendered = mime.mailbox(name, "ada@example.org")
    message = parse_header(rendered)
    assert message.keys() == ["To"]
    assert message.get_content().strip() == "body"
    [address] = message["To"].addresses
    assert address.addr_spec == "ada@example.org"
    assert rendered.isascii()
    assert all(len(line) <= 76 for line in f"From: {rendered}".split("\r\n"))
    assert all(line.startswith(" ") for line in rendered.split("\r\n")[1:])


@given(name=ANY_TEXT)
def test_display_name_round_trips_cleaned_and_truncated(name):
    phrase = mime.phrase(name)
    # Avoid the newer address parser: it keeps the space between encoded words (RFC 2047, 6.2).
    quoted = phrase.startswith('"')
    decoded_name = unquote(phrase) if quoted else str(make_header(decode_header(phrase.replace("\r\n", ""))))
    assert decoded_name == mime.clean(name)[:200]


@given(subject=ANY_TEXT)
def test_subject_round_trips_and_cannot_inject_headers(subject):
    message = parse_header(mime.encode_unstructured(subject), "Subject")
    assert message.keys() == ["Subject"]
    assert all(len(line) <= 76 for line in f"Subject: {mime.encode_unstructured(subject)}".split("\r\n"))
    assert str(message["Subject"]) == mime.clean(subject)


@given(text=ANY_TEXT)
def test_clean_returns_one_line_without_control_characters(text):
    """The last assertion checks that every bidirectional isolate (U+2066 to U+2068) is closed by U+2069."""
    cleaned = mime.clean(text)
    assert cleaned == mime.clean(cleaned)
    assert cleaned == " ".join(cleaned.split())
    assert not any(char in cleaned for char in "\r\n\x00\u2028\u2029\u202e\ue000\ue001")
    assert cleaned.count("\u2069") == sum(map(cleaned.count, "\u2066\u2067\u2068"))


def test_clean_keeps_letters_joiners_and_punctuation():
    for name in ("Zoë O’Neill-García", "ناصر\u200cخان", "👩‍🚀 Ada", "Anne-Marie, Ph.D."):
        assert mime.clean(name) == name


def test_only_right_to_left_names_are_wrapped_in_bidi_isolates():
    assert mime.isolate_right_to_left("עדה") == "\u2068עדה\u2069"
    assert mime.isolate_right_to_left("Zoë") == "Zoë"


@given(raw=st.binary(max_size=500))
def test_base64_round_trips_within_the_line_limit(raw):
    text = mime.base64_lines(raw)
    assert all(len(line) <= 76 for line in text.split("\r\n"))
    message = email.message_from_string(f"Content-Transfer-Encoding: base64\r\n\r\n{text}")
    assert message.get_payload(decode=True) == raw
