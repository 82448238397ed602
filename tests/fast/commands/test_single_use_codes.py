"""Single-use codes: computed, never stored, and recognized however people type them."""

from veltrix.commands.single_use_codes import NUMBERS_MAX, derive_batch_codes, find_code
from veltrix.domain.events.event import AccessCode, CodeBatch
from veltrix.encoding.encryption import KeyedHashes

HASHES = KeyedHashes(b"k" * 32)
SPEAKERS = CodeBatch("speakers", 500, AccessCode("", uses=1))
PRESS = CodeBatch("press", 500, AccessCode("", uses=1))


def test_every_code_of_a_batch_is_its_own():
    """Codes differ, and each names its batch and number."""
    codes = list(derive_batch_codes(HASHES, SPEAKERS))
    assert len(set(codes)) == 500
    found = [find_code(HASHES, (PRESS, SPEAKERS), code) for code in codes]
    assert found == [f"speakers/{number}" for number in range(500)]


def test_codes_are_read_as_people_type_them():
    """Lower case, spaces and letters that look like digits are fine."""
    code = next(each for each in derive_batch_codes(HASHES, SPEAKERS) if "0" in each and "1" in each)
    typed = code.lower().replace("-", " ").replace("0", "o").replace("1", "l")
    assert find_code(HASHES, (SPEAKERS,), f" {typed} ") == find_code(HASHES, (SPEAKERS,), code) is not None


def test_other_codes_are_unknown():
    """A code of another event, of a batch that was removed, beyond its count, or mistyped is in no batch."""
    code = next(iter(derive_batch_codes(HASHES, SPEAKERS)))
    assert find_code(KeyedHashes(b"o" * 32), (SPEAKERS,), code) is None
    assert find_code(HASHES, (PRESS,), code) is None
    assert find_code(HASHES, (CodeBatch("speakers", 0, SPEAKERS.effect),), code) is None
    for index, character in enumerate(code):
        if character != "-":
            wrong = "Z" if character != "Z" else "Y"
            assert find_code(HASHES, (SPEAKERS,), code[:index] + wrong + code[index + 1 :]) is None
    for text in ("", "abc", "ÄÖÜ4-5678-9ABC", "K7QM-3F9T-XA2B-1234"):
        assert find_code(HASHES, (SPEAKERS,), text) is None


def test_numbers_fit():
    """The largest batch that is allowed has numbers that fit into a code."""
    from veltrix.domain import limits

    assert limits.CODES_PER_BATCH_MAX <= NUMBERS_MAX
