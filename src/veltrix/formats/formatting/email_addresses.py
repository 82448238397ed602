"""Parses, compares and formats e-mail addresses.

The canonical form identifies the person who owns an address. Its hash is stored, so it must stay the same for
ever, on every version of Python and of the `idna` package. So only characters of Unicode 3.2 are folded,
composed or mapped: Python includes that version besides its current tables, and Unicode guarantees that these
rules never change. Newer characters stay as typed.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Callable, Collection
from itertools import groupby
from typing import Final
from urllib.parse import unquote

import idna

from veltrix.domain import limits

_LOCAL_MAX_BYTES: Final = 64  # RFC 5321, 4.5.3.1.1
_LABEL_MAX_CHARS: Final = 63  # RFC 1035, 2.3.4

PRIVATE_ENDINGS: Final = frozenset(
    {"alt", "corp", "home", "internal", "invalid", "local", "localhost", "mail", "onion"}
)
"""Top-level domains that will never exist in the public DNS (RFC 2606, 6761, 6762, 7686 and 9476, and
decisions of ICANN). `.test` and `.example` are allowed, because tests, documentation and the load generator
use them."""


class InvalidAddress(ValueError):
    """Raised for an address that cannot receive mail.

    `code` is the key of the error message in `faults/`. `ending` is the top-level domain, for
    `email_private`.
    """

    def __init__(self, code: str, ending: str = "") -> None:
        super().__init__(code)
        self.code = code
        self.ending = ending


_SIMPLE_ADDRESS: Final = re.compile(r"[A-Za-z0-9_+-]+(?:\.[A-Za-z0-9_+-]+)*@(?:[A-Za-z0-9]+\.)+[A-Za-z]+")
"""Most addresses match this and need no other check."""
_SIMPLE_MAX_CHARS: Final = 64  # short enough that no part can be too long


def canonical_email(text: str) -> str | None:
    """The canonical form of an address: lower case, composed, the domain in ASCII. None if it is not valid.

    Addresses in private networks have one too; `accepted_email` rejects them.
    """
    if len(text) <= _SIMPLE_MAX_CHARS and _SIMPLE_ADDRESS.fullmatch(text):
        return text.lower()
    try:
        return _canonical(*_parse(text))
    except InvalidAddress:
        return None


def accepted_email(text: str, private: Collection[str] = ()) -> str:
    """The canonical form of an address that mail can reach. Raises `InvalidAddress`.

    `private` are domains of the installation's own network, whose top-level domain need not exist in the
    public DNS.
    """
    plain = len(text) <= _SIMPLE_MAX_CHARS and _SIMPLE_ADDRESS.fullmatch(text)
    canonical = text.lower() if plain else _canonical(*_parse(text))
    ending = canonical.rpartition(".")[2]
    if ending in PRIVATE_ENDINGS and not _is_private_domain(canonical.rpartition("@")[2], private):
        raise InvalidAddress("email_private", ending)
    return canonical


def cleaned_email(text: str) -> str:
    """An address as it is stored and shown: as typed, without characters that were copied along with it."""
    if len(text) <= _SIMPLE_MAX_CHARS and _SIMPLE_ADDRESS.fullmatch(text):
        return text
    try:
        local, domain, _ = _parse(text)
    except InvalidAddress:
        return text.strip()
    return f"{local}@{domain}"


def mailable_email(text: str) -> str | None:
    """An address for a mail's header and for SMTP: the local part as typed, the domain in ASCII (RFC 5890).

    None if it is not valid. A host name without a dot is a valid domain here, because mail may be sent from
    one. A non-ASCII local part needs a server with SMTPUTF8 (RFC 6531).
    """
    if len(text) <= _SIMPLE_MAX_CHARS and _SIMPLE_ADDRESS.fullmatch(text):
        return text
    try:
        local, typed, domain = _parse(text)
    except InvalidAddress:
        return None
    return f"{local}@{typed if typed.isascii() else domain}"


def stored_email_forms(text: str) -> tuple[str, ...]:
    """The canonical form, then every other form under which the same address may be stored.

    The other forms use IDNA 2003 for domains, where `straße.de` and `strasse.de` are the same. So data found
    under such an old form may belong to somebody else: compare the address in the encrypted data with
    `same_email`. The tuple starts with the old form if the address is not valid any more, and is empty if it
    never was. An address that was stored with an invisible character is found by the stored text.
    """
    if len(text) <= _SIMPLE_MAX_CHARS and _SIMPLE_ADDRESS.fullmatch(text):
        return (text.lower(),)
    canonical = canonical_email(text)
    forms = [canonical, _legacy_canonical(text)]
    if canonical is not None and "xn--" in canonical:
        forms.append(_legacy_canonical(_with_unicode_domain(canonical)))
    return tuple(dict.fromkeys(form for form in forms if form is not None))


def mailbox_of(text: str) -> str:
    """Return a key shared by addresses that probably reach the same mailbox: without a `+tag`, and at
    Gmail without dots.
    """
    local, _, domain = (canonical_email(text) or text).rpartition("@")
    local = local.partition("+")[0]
    if domain in ("gmail.com", "googlemail.com"):
        return f"{local.replace('.', '')}@gmail.com"
    return f"{local}@{domain}"


def same_email(first: str, second: str) -> bool:
    """Whether two texts are the same address."""
    if first == second:
        return True
    first_forms, second_forms = stored_email_forms(first), stored_email_forms(second)
    return bool(first_forms and second_forms) and first_forms[0] == second_forms[0]


# --- parsing ---

# Invisible characters that are copied from pages, PDF files and contact lists: soft hyphens, zero-width
# spaces, direction marks, byte-order marks, fillers. Joiners and variation selectors are not here, because
# some scripts need them.
_INVISIBLE: Final = re.compile(
    "[\u00ad\u034f\u061c\u115f\u1160\u17b4\u17b5\u180b-\u180f\u200b\u200e\u200f\u202a-\u202e"
    "\u2060-\u206f\u3164\ufeff\uffa0\ufff9-\ufffb\U0001d173-\U0001d17a\U000e0000-\U000e007f]"
)
# Joiners and variation selectors that do not follow a non-ASCII character, and joiners that do not precede
# one. They have no effect there.
_STRAY_JOINERS: Final = re.compile(
    "(?<![^\x00-\x7f])[\u200c\u200d\ufe00-\ufe0f]+|[\u200c\u200d]+(?![^\x00-\x7f])"
)
# Full-width ASCII of East Asian keyboards, and typographic hyphens and apostrophes of text programs.
_TO_ASCII: Final = {code: chr(code - 0xFEE0) for code in range(0xFF01, 0xFF5F)} | str.maketrans(
    "\u2010\u2011\u2012\u2013\u2212\u2018\u2019\u3002\uff61\u1e9e", "-----''..\u00df"
)
_SPACE: Final = "".join(char for char in map(chr, range(0x3001)) if char.isspace())
_LEADING_PUNCTUATION: Final = f"{_SPACE},;\"'\u201a\u201c\u201d\u201e\u00ab\u00bb"
_TRAILING_PUNCTUATION: Final = f"{_LEADING_PUNCTUATION}."
_WITH_DISPLAY_NAME: Final = re.compile(r"([^<>]*)<([^<>]*)>")
_TYPED_MAX_CHARS: Final = 4 * limits.EMAIL_MAX_CHARS  # with a name and percent-encoding

_ANY_SPACE: Final = re.compile(r"\s")
# No quoted local parts, comments or characters with a meaning in headers or SMTP commands; no control
# characters, surrogates, private-use characters or noncharacters.
_FORBIDDEN_IN_LOCAL_PART: Final = re.compile(
    '[\\s\x00-\x1f\x7f-\x9f()<>\\[\\]:;@\\\\,"\ud800-\udfff\ue000-\uf8ff\ufdd0-\ufdef\ufffe\uffff\U000f0000-\U0010ffff]'
)
_LABEL: Final = re.compile(r"[a-z0-9](?:[a-z0-9-]*[a-z0-9])?")
_IP_ADDRESS: Final = re.compile(r"\[.*|[0-9]+(?:\.[0-9]+){3}|[0-9a-f]*:[0-9a-f:.]*", re.IGNORECASE)


def _parse(text: str) -> tuple[str, str, str]:
    """Local part, domain as typed, and domain in ASCII. Raises `InvalidAddress`."""
    bare = _strip_decoration(text)
    if not bare:
        raise InvalidAddress("no_email")
    local, at, domain = bare.rpartition("@")
    if not at:
        raise InvalidAddress("email_without_at")
    if "@" in local:
        raise InvalidAddress("email_with_two_ats")
    if _ANY_SPACE.search(bare):
        raise InvalidAddress("email_with_space")
    if not local:
        raise InvalidAddress("email_without_name")
    if _FORBIDDEN_IN_LOCAL_PART.search(local):
        raise InvalidAddress("email_name_characters")
    if local.startswith(".") or local.endswith(".") or ".." in local:
        raise InvalidAddress("email_name_dots")
    if len(local.encode()) > _LOCAL_MAX_BYTES:
        raise InvalidAddress("email_name_long")
    dns_domain = ascii_domain(domain)
    if len(local.encode()) + 1 + len(dns_domain) > limits.EMAIL_MAX_CHARS:
        raise InvalidAddress("email_long")
    return local, domain, dns_domain


def _strip_decoration(text: str) -> str:
    """The address without invisible characters, a display name, `mailto:` and surrounding punctuation."""
    if len(text) > _TYPED_MAX_CHARS:
        raise InvalidAddress("email_long")
    if not text.isascii():
        text = _STRAY_JOINERS.sub("", _INVISIBLE.sub("", text).translate(_TO_ASCII))
    text = text.lstrip(_LEADING_PUNCTUATION).rstrip(_TRAILING_PUNCTUATION)
    named = _WITH_DISPLAY_NAME.fullmatch(text)
    if named is not None:
        name = named[1].lstrip(_LEADING_PUNCTUATION).rstrip(_TRAILING_PUNCTUATION)
        text = _strip_decoration(named[2])
        if "@" in name and name.lower() != text.lower():
            raise InvalidAddress("email_with_two_ats")  # it is not clear which one is meant
    if text[:7].lower() == "mailto:":
        return _strip_decoration(unquote(text[7:].partition("?")[0]))
    return text


def ascii_domain(domain: str) -> str:
    """A domain in lower-case ASCII (Punycode). Raises `InvalidAddress`."""
    if _IP_ADDRESS.fullmatch(domain):
        raise InvalidAddress("email_ip_address")
    labels = (domain.lower() if domain.isascii() else _map_domain(domain)).split(".")
    if "" in labels:
        raise InvalidAddress("email_domain_dots" if len(labels) > 1 else "email_without_domain")
    labels = [label if label.isascii() else _ascii_label(label) for label in labels]
    for label in labels:
        if not _LABEL.fullmatch(label):
            raise InvalidAddress("email_domain_characters")
        if len(label) > _LABEL_MAX_CHARS:
            raise InvalidAddress("email_label_long")
    if labels[-1].isdecimal():
        raise InvalidAddress("email_ending_numeric")
    return ".".join(labels)


_SYMBOLS: Final = re.compile("[\u2190-\u2bff\U0001f000-\U0001faff]")
"""Symbols and emoji. Some registries sell domains with them, against IDNA 2008, and mail to them arrives."""


def _ascii_label(label: str) -> str:
    """A non-ASCII label in Punycode (IDNA 2008). Joiners are removed unless the script needs them."""
    for candidate in (label, re.sub("[\u200c\u200d]", "", label)):
        try:
            idna.check_label(_SYMBOLS.sub("x", candidate))
        except idna.IDNAError:
            continue
        return candidate if candidate.isascii() else f"xn--{candidate.encode('punycode').decode('ascii')}"
    raise InvalidAddress("email_domain_characters")


def _with_unicode_domain(canonical: str) -> str:
    local, _, domain = canonical.rpartition("@")
    labels = []
    for label in domain.split("."):
        try:
            labels.append(label[4:].encode().decode("punycode") if label.startswith("xn--") else label)
        except UnicodeError:
            labels.append(label)
    return f"{local}@{'.'.join(labels)}"


def _is_private_domain(domain: str, private: Collection[str]) -> bool:
    return any(
        domain == private_domain or domain.endswith(f".{private_domain}") for private_domain in private
    )


# --- canonical form ---


def _canonical(local: str, _typed_domain: str, domain: str) -> str:
    """Build the canonical form from the three results of `_parse`."""
    if "." not in domain:
        raise InvalidAddress("email_domain_undotted")
    return f"{local.lower() if local.isascii() else _apply_until_stable(local, _fold)}@{domain}"


def _map_domain(domain: str) -> str:
    """A domain mapped by UTS 46 (non-transitional): in lower case, and ß, final sigma and joiners are
    kept."""
    return _apply_until_stable(re.sub("[\ufe00-\ufe0f]", "", domain), _map_uts46)


def _fold(text: str) -> str:
    return unicodedata.normalize("NFC", unicodedata.normalize("NFC", text).casefold())


def _map_uts46(text: str) -> str:
    lower = (
        char if char in "\u00df\u03c2" else unicodedata.normalize("NFKC", char).casefold()
        for char in unicodedata.normalize("NFC", text)
    )
    return unicodedata.normalize("NFKC", "".join(lower))


def _apply_until_stable(text: str, change: Callable[[str], str]) -> str:
    """Apply `change` to the characters of Unicode 3.2 until nothing changes, because folding and normalizing
    may undo each other."""
    while True:
        runs = [(is_stable, "".join(run)) for is_stable, run in groupby(text, _in_unicode_3_2)]
        changed = "".join(change(run) if is_stable else run for is_stable, run in runs)
        if changed == text:
            return text
        text = changed


def _in_unicode_3_2(char: str) -> bool:
    return unicodedata.ucd_3_2_0.category(char) != "Cn"


# --- the form with IDNA 2003 ---

_LEGACY_ADDRESS: Final = re.compile(
    r"[^\s\x00-\x1f\x7f()<>\[\]:;@\\,\"]{1,64}"
    r"@(?:[^\W_](?:[\w-]{0,61}[^\W_])?\.)+[^\W_](?:[\w-]{0,61}[^\W_])?"
)


def _legacy_canonical(text: str) -> str | None:
    """The form with IDNA 2003. Hashes of it are stored, so this must never change."""
    text = text.strip()
    if len(text) > limits.EMAIL_MAX_CHARS or not _LEGACY_ADDRESS.fullmatch(text):
        return None
    if text.isascii():
        local = text.lower()
        return None if ".." in local or local.startswith(".") or ".@" in local else local
    local, _, domain = _fold_until_stable(text).rpartition("@")
    try:
        domain = domain.encode("idna").decode("ascii").lower()
    except UnicodeError:
        return None
    canonical = f"{local}@{domain}"
    if (
        ".." in local
        or local.startswith(".")
        or local.endswith(".")
        or not _LEGACY_ADDRESS.fullmatch(canonical)
    ):
        return None
    return canonical if len(canonical) <= limits.EMAIL_MAX_CHARS else None


def _fold_until_stable(text: str) -> str:
    while (folded := _fold(text)) != text:
        text = folded
    return text
