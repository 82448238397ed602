"""Single-use access codes are derived instead of stored, and tolerate common typing variations."""

from veltrix.domain.events.event import AccessCode, CodeBatch
from veltrix.formats.encoding.encryption import KeyedHashes
from veltrix.foundation.commands.single_use_codes import NUMBERS_MAX, derive_batch_codes, find_code

HASHES = KeyedHashes(b"k" * 32)
SPEAKERS = CodeBatch("speakers", count=500, effect=AccessCode("", uses=1))
PRESS = CodeBatch("press", count=500, effect=AccessCode("", uses=1))


def test_codes_are_unique_and_identify_batch_and_number():
    codes = list(derive_batch_codes(HASHES, SPEAKERS))
    assert len(set(codes)) == 500
    matches = [find_code(HASHES, (PRESS, SPEAKERS), code) for code in codes]
    assert matches == [f"speakers/{number}" for number in range(500)]


def test_codes_tolerate_lower_case_spaces_and_lookalike_letters():
    code = next(
        candidate
        for candidate in derive_batch_codes(HASHES, SPEAKERS)
        if "0" in candidate and "1" in candidate
    )
    typed = code.lower().replace("-", " ").replace("0", "o").replace("1", "l")
    assert find_code(HASHES, (SPEAKERS,), f" {typed} ") == find_code(HASHES, (SPEAKERS,), code) is not None


def test_foreign_removed_or_mistyped_codes_are_unknown():
    code = next(iter(derive_batch_codes(HASHES, SPEAKERS)))
    assert find_code(KeyedHashes(b"o" * 32), (SPEAKERS,), code) is None
    assert find_code(HASHES, (PRESS,), code) is None
    assert find_code(HASHES, (CodeBatch("speakers", count=0, effect=SPEAKERS.effect),), code) is None
    for index, character in enumerate(code):
        if character != "-":
            wrong = "Z" if character != "Z" else "Y"
            assert find_code(HASHES, (SPEAKERS,), code[:index] + wrong + code[index + 1 :]) is None
    for text in ("", "abc", "ÄÖÜ4-5678-9ABC", "K7QM-3F9T-XA2B-1234"):
        assert find_code(HASHES, (SPEAKERS,), text) is None


def test_largest_allowed_batch_fits_into_code_number_range():
    from veltrix.domain import limits

    assert limits.CODES_PER_BATCH_MAX <= NUMBERS_MAX
