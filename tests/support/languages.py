"""Writes PO catalogues as translation tools do, and runs a copy of Veltrix that uses them."""

import re
import shutil
import string
from contextlib import asynccontextmanager

from translate.storage import pypo

from scripts.catalogues import FOLDER, create, read
from tests.support.e2e.running import ServerProcess
from tests.support.paths import SOURCE
from veltrix.formats.texts import LANGUAGES, STANDARD_LANGUAGES

_ARABIC = str.maketrans(string.ascii_letters, 2 * "ابتثجحخدذرزسشصضطظعغفقكلمنه")


def translate(folder, language, translation_of):
    """Create a language's catalogue, fill it using Weblate's PO parser, and return its path.

    `translation_of` takes the message key, the English text and the number of plural forms. It returns the
    forms, or None to leave the message untranslated.
    """
    path = create(folder, language)
    plural_count = read(path).num_plurals
    store = pypo.pofile.parsestring(path.read_bytes())
    for unit in store.units[1:]:
        english, count = (unit.source.strings[-1], plural_count) if unit.hasplural() else (unit.source, 1)
        if forms := translation_of(unit.getcontext(), str(english), count):
            unit.target = forms if unit.hasplural() else forms[0]
    path.write_bytes(bytes(store))
    return path


def pseudo_arabic(_key, english, count):
    """Pseudo-translate a text into Arabic letters, making each word 50% longer."""

    def replace(match):
        word = match[0]
        return word if word.startswith("{") else (word + word[: len(word) // 2]).translate(_ARABIC)

    return [re.sub(r"{\w+}|[A-Za-z]+", replace, english)] * count


def round_trip(path):
    """Let translate-toolkit parse a catalogue and write every text anew, with wrapped lines."""
    store = pypo.pofile.parsestring(path.read_bytes())
    for unit in store.units[1:]:
        unit.source, unit.target = unit.source, unit.target
        unit.setcontext(unit.getcontext())
    assert bytes(store) != path.read_bytes()
    path.write_bytes(bytes(store))


def copy_of_veltrix(directory):
    """Copy the package with only the standard languages, and return the copy's catalogue folder."""
    others = shutil.ignore_patterns(*(f"{tag}.po" for tag in LANGUAGES if tag not in STANDARD_LANGUAGES))
    return shutil.copytree(SOURCE, directory / "veltrix", ignore=others) / FOLDER.relative_to(SOURCE)


@asynccontextmanager
async def running_copy(directory):
    platform = ServerProcess(directory / "data", prefix=("env", f"PYTHONPATH={directory}"))
    try:
        await platform.start()
        yield platform
    finally:
        await platform.stop()
    assert platform.errors == []
