"""Maintains the gettext catalogues in src/veltrix/formats/texts."""

import argparse
import io
import posixpath
import re
import sys
from collections.abc import Iterator
from pathlib import Path

from babel import Locale, UnknownLocaleError, localedata
from babel.messages import Catalog, Message
from babel.messages.pofile import PoFileError, read_po, write_po

from veltrix.formats.texts import CATALOGUES, STANDARD_LANGUAGES
from veltrix.formats.texts.catalogues import Entry, is_usable, plural_formula
from veltrix.formats.texts.plurals import form_indexes

FOLDER = Path(__file__).parents[1] / "src" / "veltrix" / "formats" / "texts"
SOURCE = "source.pot"
HEADER = r"""msgid ""
msgstr ""
"Project-Id-Version: Veltrix\n"
"Language: {language}\n"
"MIME-Version: 1.0\n"
"Content-Type: text/plain; charset=UTF-8\n"
"Content-Transfer-Encoding: 8bit\n"
"Plural-Forms: {plural_forms}\n"
"""
LINE = re.compile(r'\s*(#.*|(msg(ctxt|id|id_plural|str|str\[\d+\])\s+)?"([^"\\]|\\.)*")?\s*')
"""Babel accepts a line whose closing quote is missing, and drops its last character."""
PLACEHOLDER = re.compile(r"{\w+}")

Messages = dict[str, Message]


class UnreadableCatalogue(Exception):
    """The message has the file, the fault and its remedy."""


def read(path: Path) -> Catalog:
    try:
        lines = path.read_text("utf-8-sig").split("\n")
        for number, line in enumerate(lines, 1):
            if not LINE.fullmatch(line):
                raise UnreadableCatalogue(
                    f'{path.name}:{number}: invalid syntax: put the text in quotes, and write \\" inside it'
                )
        return read_po(lines, ignore_obsolete=True, abort_invalid=True)
    except UnicodeDecodeError:
        raise UnreadableCatalogue(f"{path.name}: wrong encoding: save the file as UTF-8") from None
    except (PoFileError, ValueError) as error:
        raise UnreadableCatalogue(f"{path.name}: {error}: copy the header from a new catalogue") from None


def by_key(catalog: Catalog) -> Messages:
    return {message.context: message for message in catalog if message.id}


def forms(text: str | tuple[str, ...]) -> list[str]:
    return [text] if isinstance(text, str) else list(text)


def write(path: Path, source: Messages, translations: Messages) -> None:
    """Write the texts in the order of the source, without dates, line numbers or wrapped lines, so that Git
    can merge them. The file keeps its header. A translation of an older English text becomes fuzzy."""
    header = path.read_text("utf-8-sig").partition("\n\n")[0].rstrip()
    catalog = read_po(io.StringIO(header))
    for key, english in source.items():
        message = catalog.add(english.id, context=key, auto_comments=english.auto_comments)
        message.flags.discard("python-format")  # Babel takes "5 % off" for a placeholder
        if (old := translations.get(key)) and any(forms(old.string)):
            message.string = forms(old.string) if message.pluralizable else forms(old.string)[0]
            message.user_comments = old.user_comments
            if old.fuzzy or forms(old.id) != forms(english.id):
                message.flags.add("fuzzy")
    body = io.BytesIO()
    write_po(body, catalog, width=0, omit_header=True)
    path.write_text(f"{header}\n\n{body.getvalue().decode().strip()}\n", "utf-8")


def group_of(key: str) -> str:
    return "/".join(key.split("/")[:2])


def with_message(source: Messages, message: Message) -> Messages:
    """A new text follows the last one of its group. A new group follows its alphabetical predecessor, so
    that branches do not all add theirs at the end."""
    key = message.context
    if key in source:
        message.auto_comments = message.auto_comments or source[key].auto_comments
        return source | {key: message}
    neighbour = key
    if group_of(key) not in map(group_of, source):
        neighbour = group_of(max((other for other in source if other < key), default=key))
    shared = [len(posixpath.commonpath([neighbour, other])) for other in source]
    position = len(shared) - shared[::-1].index(max(shared))
    items = list(source.items())
    return dict([*items[:position], (key, message), *items[position:]])


def update(folder: Path, changes: dict[str, dict[str, list[str]]]) -> None:
    """Make the languages follow the source. `changes` has the forms of texts by key and language, and perhaps
    a `comment`. A key without any text is removed."""
    source = by_key(read(folder / SOURCE))
    for key, change in changes.items():
        if english := change.get("en"):
            text = tuple(english) if english[1:] else english[0]
            source = with_message(
                source, Message(text, context=key, auto_comments=change.get("comment") or ())
            )
        else:
            source.pop(key, None)
    write(folder / SOURCE, source, {})
    for path in folder.glob("*.po"):
        translations = by_key(read(path))
        for key, change in changes.items():
            if change.get(path.stem):
                translations[key] = Message(source[key].id, change[path.stem])
        write(path, source, translations)


def follow_sources(root: Path) -> None:
    """Rewrite each language from both of its files, so that a translation moves with its text."""
    sources = {root / name: by_key(read(root / name / SOURCE)) for name in CATALOGUES}
    for name in {path.name for path in root.glob("*/*.po")}:
        paths = sorted(root.glob(f"*/{name}"))
        translations = {key: message for path in paths for key, message in by_key(read(path)).items()}
        for path in paths:
            write(path, sources[path.parent], translations)


def create(folder: Path, language: str) -> Path:
    """Start a language's catalogue, unless it exists."""
    name = language.replace("-", "_")
    plural_forms = Catalog(Locale.parse(name)).plural_forms
    path = folder / f"{name}.po"
    if not path.exists():
        path.write_text(HEADER.format(language=name, plural_forms=plural_forms), "utf-8")
        write(path, by_key(read(folder / SOURCE)), {})
    return path


def faults(folder: Path) -> Iterator[str]:
    """What is wrong with the catalogues of a folder, and how to correct it."""
    template = read(folder / SOURCE)
    source = by_key(template)
    for message in template:
        if message.id and source[message.context] is not message:
            yield f"{SOURCE}: {message.context} has two texts: remove one"
        for placeholder in unexplained_placeholders(message):
            yield (
                f"{SOURCE}: {message.context} does not explain {placeholder}: "
                f'add a comment such as "{placeholder} is the title of the event."'
            )
    for path in sorted(folder.glob("*.po")):
        try:
            catalog = read(path)
        except UnreadableCatalogue as error:
            yield str(error)
            continue
        translations = by_key(catalog)
        if path.stem not in localedata.locale_identifiers():
            yield f"{path.name}: the language is unknown: use a name such as pl.po or pt_BR.po"
        elif not form_indexes(
            path.stem.replace("_", "-"), plural_formula(path.read_text("utf-8")), catalog.num_plurals
        ):
            yield f"{path.name}: the header Plural-Forms is invalid: copy it from a new catalogue"
        for key in translations.keys() - source.keys():
            yield f"{path.name}: {key} is not in {SOURCE}: run `python scripts/catalogues.py update`"
        for key, english in source.items():
            message = translations.get(key)
            if not message or message.fuzzy or message.id != english.id or not any(forms(message.string)):
                if path.stem in STANDARD_LANGUAGES:
                    yield f"{path.name}: {key} is missing or outdated: translate {english.id!r}"
            elif not is_usable(entry := Entry(key, forms(english.id), forms(message.string))):
                yield f"{path.name}:{message.lineno}: {key} is not usable: {remedy(entry)}"


def unexplained_placeholders(message: Message) -> list[str]:
    """The placeholders of an English text that its comment for translators does not mention."""
    used = PLACEHOLDER.findall(" ".join(forms(message.id)))
    return sorted(set(used).difference(PLACEHOLDER.findall(" ".join(message.auto_comments))))


def remedy(entry: Entry) -> str:
    """For the first form that is not usable. Quoting it reveals invisible characters."""
    form = next(form for form in entry.forms if not is_usable(entry._replace(forms=[form])))
    if not form.strip():
        return "fill in every form"
    if "\n" in form and "\n" not in entry.source[0]:
        return f"remove the line break from {form!r}"
    return f"give {form!r} the placeholders of {entry.source[-1]!r}, and no other braces or markup"


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)
    change = commands.add_parser("set", help="add or change a text; give singular and plural if it has both")
    change.add_argument("catalogue", choices=CATALOGUES)
    change.add_argument("key", help="such as console/audit/title")
    for language in STANDARD_LANGUAGES:
        change.add_argument(f"--{language}", nargs="+", required=True, metavar="TEXT")
    change.add_argument("--comment", nargs="+", help="for translators; must say what each placeholder holds")
    commands.add_parser("remove", help="remove texts").add_argument("keys", nargs="+")
    commands.add_parser("update", help=f"make all languages follow {SOURCE}").set_defaults(keys=())
    new = commands.add_parser("new", help="start a language")
    new.add_argument("catalogue", choices=CATALOGUES)
    new.add_argument("language", help="such as pl or pt_BR")
    commands.add_parser("check", help="find missing texts and wrong or unexplained placeholders")
    return parser.parse_args()


def main() -> str | None:
    options = arguments()
    if options.command == "check":
        return "\n".join(f"{name}/{fault}" for name in CATALOGUES for fault in faults(FOLDER / name)) or None
    if options.command == "set":
        update(FOLDER / options.catalogue, {options.key: vars(options)})
    elif options.command == "new":
        try:
            sys.stdout.write(f"{create(FOLDER / options.catalogue, options.language)}\n")
        except (UnknownLocaleError, ValueError):
            return f"{options.language!r} is not a known language: use a code such as pl or pt_BR"
    else:
        follow_sources(FOLDER)
        for name in CATALOGUES:
            update(FOLDER / name, {key: {} for key in options.keys})
    return None


if __name__ == "__main__":
    try:
        sys.exit(main())
    except UnreadableCatalogue as error:
        sys.exit(str(error))
