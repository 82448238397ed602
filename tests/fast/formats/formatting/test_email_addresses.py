"""Tests of validating, cleaning and canonicalizing e-mail addresses.

`accepted_email` validates user input, `cleaned_email` strips pasted decoration, and `mailable_email` returns
the form for SMTP. `canonical_email` returns the form that is compared and hashed, or None if there is none.
"""

from __future__ import annotations

import unicodedata

import idna
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from veltrix.formats.formatting.email_addresses import (
    PRIVATE_ENDINGS,
    InvalidAddress,
    accepted_email,
    canonical_email,
    cleaned_email,
    mailable_email,
    same_email,
    stored_email_forms,
)

pytestmark = pytest.mark.extended


@pytest.mark.parametrize(
    ("first", "second"),
    [
        ("Ada@Example.ORG", "ada@example.org"),
        ("  ada@example.org ", "ada@example.org"),
        ("straße@example.org", "STRASSE@example.org"),
        ("STRAẞE@example.org", "straße@example.org"),
        ("a\u0308nn@example.org", "änn@example.org"),
        ("ada@müller.example", "ada@xn--mller-kva.example"),
        ("ada@MÜLLER.example", "ada@müller.example"),
        ("ada@STRAẞE.de", "ada@straße.de"),
        ("ada@ｅｘａｍｐｌｅ．org", "ada@example.org"),
        ("ａｄａ＠example。org", "ada@example.org"),
        ("O’Brien@example.org", "o'brien@example.org"),
        ("ada@my\u2011site.org", "ada@my-site.org"),
    ],
)
def test_canonical_form_ignores_case_spaces_and_unicode_spelling(first, second):
    assert canonical_email(first) is not None
    assert canonical_email(first) == canonical_email(second)


@pytest.mark.parametrize(
    ("first", "second"),
    [
        ("ada@straße.de", "ada@strasse.de"),
        ("ada@παντος.gr", "ada@παντοσ.gr"),
        ("ada@نامه\u200cای.com", "ada@نامهای.com"),
        ("ada@xn--strae-oqa.de", "ada@strasse.de"),
    ],
)
def test_domains_that_idna_2008_distinguishes_stay_distinct(first, second):
    assert None not in (canonical_email(first), canonical_email(second))
    assert canonical_email(first) != canonical_email(second)
    assert mailable_email(first) != mailable_email(second)
    assert not same_email(first, second)


@pytest.mark.parametrize(
    "typed",
    [
        "\u200bada@example.org",
        "\ufeffada@example.org",
        "\u202aada@example.org\u202c",
        "ada@exam\u00adple.org",
        "ada\u200d@example.org",
        "\u00a0ada@example.org\u00a0",
        "mailto:ada@example.org",
        "MAILTO:ada@example.org?subject=Hello",
        "mailto:%E2%80%8Bada%40example.org",
        "Ada <ada@example.org>",
        '"Lovelace, Ada" <ada@example.org>,',
        "<ada@example.org>;",
        "ada@example.org <mailto:ada@example.org>",
        "ada@example.org.",
        "“ada@example.org”",
    ],
)
def test_pasted_decoration_is_stripped(typed):
    assert {normalize(typed) for normalize in (accepted_email, cleaned_email, mailable_email)} == {
        "ada@example.org"
    }


def test_cleaning_keeps_case_and_script_while_mailing_uses_an_ascii_domain():
    assert cleaned_email(" Ada.B@Müller.example ") == "Ada.B@Müller.example"
    assert mailable_email("Ada.B@Müller.example") == "Ada.B@xn--mller-kva.example"
    assert mailable_email("zoë@example.org") == "zoë@example.org"


@pytest.mark.parametrize(
    ("text", "code"),
    [
        ("", "no_email"),
        ("\u200b", "no_email"),
        ("ada", "email_without_at"),
        ("ada.example.org", "email_without_at"),
        ("ada@@example.org", "email_with_two_ats"),
        ("ada@example.org, bob@example.org", "email_with_two_ats"),
        ("ada@example.org <bob@example.org>", "email_with_two_ats"),
        ("@example.org", "email_without_name"),
        ("ada@", "email_without_domain"),
        ("a da@example.org", "email_with_space"),
        ("ada@exa mple.org", "email_with_space"),
        ("ada@example.org\nBcc: x.example.org", "email_with_space"),
        ("a@\u2028b.org", "email_with_space"),
        ("ada<x>@example.org", "email_name_characters"),
        ("ada(home)@example.org", "email_name_characters"),
        ('a"da"@example.org', "email_name_characters"),
        ("a\0da@example.org", "email_name_characters"),
        ("a\ud800da@example.org", "email_name_characters"),
        ("a..b@example.org", "email_name_dots"),
        (".a@example.org", "email_name_dots"),
        ("a.@example.org", "email_name_dots"),
        # The limits are in bytes: 64 for the name, and 63 for each label of the domain.
        ("x" * 65 + "@example.org", "email_name_long"),
        ("ä" * 33 + "@example.org", "email_name_long"),
        ("a@" + "b." * 130 + "org", "email_long"),
        ("x" * 5_000 + "@example.org", "email_long"),
        ("ada@localhost", "email_domain_undotted"),
        ("ada@example..org", "email_domain_dots"),
        ("ada@.example.org", "email_domain_dots"),
        ("ada@-example.org", "email_domain_characters"),
        ("ada@mail_server.example.org", "email_domain_characters"),
        ("ada@exa\ud800mple.org", "email_domain_characters"),
        ("ada@\u0301a.org", "email_domain_characters"),
        ("ada@example.org\0", "email_domain_characters"),
        ("a@" + "b" * 64 + ".org", "email_label_long"),
        ("a@" + "ü" * 60 + "x" * 10 + ".org", "email_label_long"),
        ("ada@example.123", "email_ending_numeric"),
        ("ada@192.0.2.1", "email_ip_address"),
        ("ada@[192.0.2.1]", "email_ip_address"),
        ("ada@[IPv6:2001:db8::1]", "email_ip_address"),
        ("ada@office.local", "email_private"),
        ("ada@LOCAL.Internal", "email_private"),
        ("ada@example.invalid", "email_private"),
    ],
)
def test_invalid_address_is_rejected_with_a_specific_code(text, code):
    with pytest.raises(InvalidAddress) as caught:
        accepted_email(text)
    assert caught.value.code == code


@pytest.mark.parametrize(
    "text",
    [
        "a@example.org",
        "a@example.com",
        "a@load.test",
        "a@b.example",
        "ada@i❤️.ws",
        "a+b@x.xn--p1ai",
        "a/b=c@x.org",
    ],
)
def test_unusual_but_valid_addresses_are_accepted(text):
    """These include reserved test domains, and emoji domains, which some registries sell."""
    assert accepted_email(text)


def test_private_domain_is_accepted_only_if_it_or_its_parent_is_configured():
    assert accepted_email("ada@hr.office.local", ("office.local",)) == "ada@hr.office.local"
    assert accepted_email("ada@office.local", ("local",)) == "ada@office.local"
    for text in ("ada@backoffice.local", "ada@local.internal"):
        with pytest.raises(InvalidAddress) as caught:
            accepted_email(text, ("office.local",))
        assert caught.value.ending in PRIVATE_ENDINGS


TYPED_ADDRESSES = st.one_of(
    st.emails(),
    st.text(max_size=40),
    st.from_regex(r"[^@ ]{1,10}@[a-zäößσς\u200c.]{1,20}", fullmatch=True),
    st.builds("{}@{}.org".format, st.text(min_size=1, max_size=9), st.text(min_size=1, max_size=9)),
)


@given(TYPED_ADDRESSES)
@example("ΐ@example.org")
@example("İ@example.org")
@example("mailto:mailto:a@b.org")
@example("a@\u1e9e\u0307.org")
def test_canonicalization_is_idempotent_and_never_raises(text):
    canonical = canonical_email(text)
    assert mailable_email(text) is not None or canonical is None
    if canonical is not None:
        assert canonical_email(canonical) == canonical
        assert canonical_email(cleaned_email(text)) == canonical
        assert stored_email_forms(text)[0] == canonical
        assert canonical.rpartition("@")[2].isascii()


@given(st.text(max_size=12), st.text(max_size=12))
@example("straße", "strasse")
@example("ς", "σ")
@example("ⅷ", "viii")
def test_domains_are_equal_exactly_if_the_idna_library_says_so(first, second):
    try:
        names = [idna.encode(f"{label}.org", uts46=True).decode() for label in (first, second)]
    except idna.IDNAError:
        return  # the DNS has no such name
    forms = [canonical_email(f"a@{label}.org") for label in (first, second)]
    if None not in forms:
        assert (forms[0] == forms[1]) == (names[0] == names[1])


def test_domains_are_mapped_as_uts_46_does():
    """The comparison covers the case, width and compatibility forms of Unicode 3.2."""
    compared = 0
    for char in map(chr, range(0x80, 0x110000)):
        kind = unicodedata.ucd_3_2_0.category(char)
        if kind in ("Cn", "Cs", "Co") or (kind == "Lo" and not unicodedata.decomposition(char)):
            continue  # not in Unicode 3.2, or a letter without case or compatibility forms
        try:
            expected = idna.encode(f"a{char}a.org", uts46=True).decode()
        except idna.IDNAError:
            continue
        assert canonical_email(f"x@a{char}a.org") == f"x@{expected}", hex(ord(char))
        compared += 1
    assert compared > 3_000


def test_characters_newer_than_unicode_3_2_are_not_normalized():
    """Stored hashes must not change when Python's Unicode tables do."""
    for local in ("\u2c62x", "\ua7aax", "a\U0001e08f\u0323"):
        assert canonical_email(f"{local}@example.org") == f"{local}@example.org"


@pytest.mark.parametrize(
    ("text", "stored"),
    [
        ("ada@example.org", ("ada@example.org",)),
        ("Ada@straße.de", ("ada@xn--strae-oqa.de", "ada@strasse.de")),
        ("ada@xn--strae-oqa.de", ("ada@xn--strae-oqa.de", "ada@strasse.de")),
        ("ada@παντος.gr", ("ada@xn--mxaygbnk.gr", "ada@xn--mxaygbse.gr")),
        ("\u200bada@example.org", ("ada@example.org", "\u200bada@example.org")),
        ("ada@mail_server.example.org", ("ada@mail_server.example.org",)),
        ("ada", ()),
    ],
)
def test_stored_forms_include_those_of_release_0_1(text, stored):
    """The canonical form comes first, then those that the released version hashed for the same address."""
    assert stored_email_forms(text) == stored
