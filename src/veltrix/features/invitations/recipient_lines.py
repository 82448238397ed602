"""Parses the recipients of a mail header, and similar lines that people type.

`email.utils.getaddresses` does not fit: Outlook separates with semicolons and leaves `Wolf, Tom` unquoted,
and that function drops or joins what it does not understand. Here every address comes out as it was typed.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from itertools import takewhile
from typing import Final, NamedTuple

from veltrix.features.invitations.display_names import display_name, is_name, name_among, occurs_in
from veltrix.features.invitations.schemas import LeftOutReason

# Bounds the number of words after an address that are read as its name.
_NAME_MAX_WORDS: Final = 10
# Quote markers, and a header label such as "To:" or a list bullet, at the start of a line.
_PREFIX: Final = re.compile(
    r"[> ]*(?:(?:to|cc|bcc|from|an|von|kopie|à|de|cci|e?-?mail|courriel)\s?:|(?:[-*•]|\d{1,5}[.)]) )?",
    re.IGNORECASE,
)
# Quoted or bracketed text, within which separators do not split.
_ENCLOSED: Final = r'"(?:[^"\\\t]|\\.){0,400}"|<[^<>\t]{0,400}>|\([^()@\t]{0,400}\)'
_WORD: Final = re.compile(r"<[^<>@]{0,400}@[^<>@]{0,400}>|[^\s<>]+")
# A colon directly before an address, as in `Ada:ada@example.org`.
_LABEL_END: Final = re.compile(r"(?<!mailto):(?=[\w.+-]{1,64}@)", re.IGNORECASE)
# A word between addresses that is not a name. Contact exports join addresses with `:::`.
_CONNECTIVE: Final = re.compile(r"and|or|und|oder|et|ou|[&/+]|:::|e?-?mail:", re.IGNORECASE)
# The start of an address before a stray space, such as `ada.` in `ada. king@example.org`.
_ADDRESS_START_FRAGMENT: Final = re.compile(r"(?!(?:Jr|Sr|Dr|[A-Z])\.$).*\w[._+-]")
# The end of a domain after a stray space, such as `.org` in `ada@example .org`, or `g` in `ada@example.or g`.
_DOMAIN_END: Final = re.compile(r"\.[a-z.]+|[b-z]|com?|org|net|uk")
# Text that ends like a domain, and so may be an address that lacks its @.
_BROKEN_ADDRESS: Final = re.compile(r"\w\.[a-z]{2,}>?$")


class PastedPerson(NamedTuple):
    """A person read from pasted text, with the unvalidated `address` as typed."""

    name: str
    address: str
    is_doubtful: bool = False
    """Whether the organizer should check the name."""
    skip_reason: LeftOutReason | None = None
    """A reason to skip even a valid address. `FURTHER` marks a person's additional address."""


def read_line(line: str) -> Iterator[PastedPerson]:
    """Yield the people in a line. A line without an address is yielded whole, so that it can be reported."""
    line = _PREFIX.sub("", line, count=1).strip()
    if "@" in line:
        yield from _parse_recipients(line, "\t;,|")
    elif line.strip(',;|"\t '):
        yield PastedPerson("", line)


def with_adjacent_name(
    person: PastedPerson, before: Sequence[str], after: Sequence[str] = ()
) -> PastedPerson:
    """Return the person with the name found in the cells before or after the address."""
    if person.name or person.is_doubtful or not (before or after):
        return person
    name = name_among([*before, *after], person.address, len(before))
    return person._replace(name=name, is_doubtful=not occurs_in(name, person.address))


def _parse_recipients(text: str, separators: str) -> Iterator[PastedPerson]:
    """Yield the people in `text`, splitting at the first separator and then recursively at the others."""
    if not any(separator in text for separator in separators):
        yield from _parse_mailboxes(text)
        return
    separator, remaining_separators = separators[0], separators[1:]
    cells = _split(text, separator)
    pending_cells = list[str]()  # the cells since the last address, which may hold the next name
    # A line with one address is a table row about one person, whose name may be in any cell.
    is_row = sum("@" in cell for cell in cells) == 1
    # Names and addresses may alternate, as in `Ada King; ada@example.org; Tom Wolf; tom@example.org`.
    is_alternating = "@" not in cells[0] and is_name(cells[0].strip('" '))
    for index, cell in enumerate(cells):
        if "@" not in cell:
            if _BROKEN_ADDRESS.search(cell):
                yield PastedPerson("", cell.strip())
            elif cell.strip():
                pending_cells.append(cell)
            continue
        entry = cell
        if pending_cells and separator in ",|" and _continues_previous_cell(pending_cells[-1], cell):
            # Undo the split, as for `Wolf, Tom <tom@example.org>`.
            entry = separator.join([*pending_cells, cell])
            pending_cells = []
        for position, person in enumerate(_parse_recipients(entry, remaining_separators)):
            if position == 0 and not person.name and (is_row or (is_alternating and pending_cells)):
                # The cell has a bare address, so take the name from the neighbouring cells.
                yield with_adjacent_name(person, pending_cells, cells[index + 1 :] if is_row else ())
                pending_cells = []
            elif separator == "\t" and is_alternating and not person.name:
                # A table row with a name and two addresses is about one person.
                yield person._replace(skip_reason=LeftOutReason.FURTHER)
            else:
                yield person
        # Yield the cells that gave no name as invalid addresses, so that the organizer sees them.
        yield from (PastedPerson("", unused_cell.strip()) for unused_cell in pending_cells)
        pending_cells = []
    if not is_row:
        yield from (PastedPerson("", unused_cell.strip()) for unused_cell in pending_cells)


def _split(text: str, separator: str) -> list[str]:
    cells = []
    start = 0
    for match in re.finditer(f"{_ENCLOSED}|([{separator}])", text):
        if match[1]:
            cells.append(text[start : match.start()])
            start = match.end()
    return [*cells, text[start:]]


def _continues_previous_cell(previous: str, cell: str) -> bool:
    """Whether a comma is within a name, as in `Wolf, Tom <…>`, or a mistyped dot, as in `tom,wolf@…`."""
    if "@" not in cell.replace("<", " ").split()[0]:
        return not cell.lstrip().startswith('"')
    is_word = previous.strip().isalpha() and previous.islower()
    return is_word and cell[0].isalnum() and not occurs_in(previous, cell)


def _parse_mailboxes(entry: str) -> Iterator[PastedPerson]:
    """Yield each address with its name: the words before it, or after it if an address comes first."""
    tokens = _WORD.findall(_LABEL_END.sub(": ", entry))
    words = list[str]()
    is_single = sum("@" in token for token in tokens) == 1
    names_follow = bool(tokens) and "@" in tokens[0] and "@" not in tokens[-1]
    for index, (token, following) in enumerate(zip(tokens, [*tokens[1:], ""], strict=True)):
        address = token.strip("<>()[]\"', ")
        if "@" not in token:
            if words or not _CONNECTIVE.fullmatch(token):
                words.append(token)
            continue
        if token.startswith("<"):
            name = display_name(" ".join(words), address)
            yield PastedPerson(name, address, bool(words) and not name)
        elif following.startswith("<") and address.casefold() in following.casefold():
            continue  # part of the display name
        elif following.startswith("<"):
            yield PastedPerson("", address, skip_reason=LeftOutReason.FURTHER)
            continue
        elif _is_split_by_space(words, token, following):
            typed = entry.strip() if is_single else " ".join([*words, token])
            yield PastedPerson("", typed, skip_reason=LeftOutReason.INVALID)
        else:
            after = takewhile(lambda word: "@" not in word, tokens[index + 1 : index + _NAME_MAX_WORDS])
            yield _from_bare_address(list(after) if names_follow else words, address)
        words = []
    yield from (PastedPerson("", word) for word in words if _BROKEN_ADDRESS.search(word))


def _is_split_by_space(before: Sequence[str], address: str, following: str) -> bool:
    """Whether a stray space may have split the address, so that the remainder could be a stranger's."""
    if address.startswith("@") or _DOMAIN_END.fullmatch(following):  # `ada @example.org`, `ada@example .org`
        return True
    # `ada@example. org`
    if address.endswith(".") and following.isalpha() and following.islower():
        return True
    if not before or not address[0].isalnum():
        return False
    *earlier, word = before
    # `ada. king@example.org` or `ada . king@example.org`
    if _ADDRESS_START_FRAGMENT.fullmatch(word) or word in (".", "_") or (word.endswith(".") and not earlier):
        return True
    # A word that the address repeats is a name, as in `Ada ada@example.org`.
    if not word[-1].isalnum() or occurs_in(word, address):
        return False
    # Otherwise, capitalization tells a name from the start of an address, as in `Ada King ada king@…`.
    if earlier:
        return word.islower() and not earlier[-1].islower()
    return word.islower() or (word.istitle() and word[0].lower() != address[0])


def _from_bare_address(words: Sequence[str], address: str) -> PastedPerson:
    """Build a person from an address without angle brackets, whose adjacent words may not be a name."""
    text = " ".join(word for word in words if not (word.endswith(":") and _CONNECTIVE.fullmatch(word)))
    person = with_adjacent_name(PastedPerson("", address), [text] if text else [])
    looks_like_name = is_name(text) and text.istitle()
    return person._replace(name="") if person.is_doubtful and not looks_like_name else person
