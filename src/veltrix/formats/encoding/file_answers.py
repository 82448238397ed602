"""The answer to a file question: a secret and the file's name, as in `filekey_3f…/consent.pdf`.

The file's key and id are derived from the answer, which is stored only in a person's encrypted data. So
whatever moves or destroys that data does the same to the file's key.

A file is referred to in three forms, each a hash of the one before:

- `upload_…/consent.pdf` is the token that the uploader gets.
- `filekey_…/consent.pdf` is the stored answer.
- `file_ID/consent.pdf` is what responses, pages and exports show. This form can neither decrypt the file nor
  attach it to another registration.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from hashlib import blake2b
from typing import Final, TypeVar

from veltrix.domain import limits
from veltrix.formats.formatting.sanitizing import sanitize_line

A = TypeVar("A")

_ANSWER: Final = re.compile(r"(?:upload|filekey|file)_[0-9a-f]{32}/([^/]+)")
_SIGNATURES: Final = {
    "jpg": rb"\xff\xd8\xff",
    "png": rb"\x89PNG\r\n",
    "webp": rb"RIFF....WEBP",
    "avif": rb"....ftypavif",
    "heic": rb"....ftyp(?:he[iv][cxms]|mif1)",
    "tiff": rb"II\*\x00|MM\x00\*",
    "pdf": rb".{0,1024}?%PDF-",
}


def file_name(answer: object) -> str:
    """The name in a token or an answer; empty for anything else."""
    match = _ANSWER.fullmatch(answer) if isinstance(answer, str) else None
    return match[1] if match else ""


def safe_name(text: str) -> str:
    """Return the text without the characters that some operating systems forbid in file names."""
    plain = re.sub(r'[\\/:*?"<>|]', "_", sanitize_line(text.encode(errors="replace").decode()))
    return plain[: limits.ANSWER_FILE_NAME_MAX_CHARS].strip(". ")


def upload_token(seed: bytes, name: str, content: bytes) -> str | None:
    """Return the token for an uploaded PDF or photo, else None. The extension is derived from the content."""
    for extension, signature in _SIGNATURES.items():
        if re.match(signature, content, re.DOTALL):
            secret = blake2b(content, key=blake2b(seed).digest(), digest_size=16).hexdigest()
            stem = safe_name(re.sub(r"\.[A-Za-z]{3,4}$", "", name)) or "file"
            return sanitize_line(f"upload_{secret}/{stem}.{extension}")
    return None


def stored_answer(text: str) -> str:
    """Convert an upload token to the answer that is stored. Other texts are returned unchanged."""
    return (
        f"filekey_{_derive_hash(text, b'answer', 16).hex()}/{file_name(text)}"
        if text.startswith("upload_")
        else text
    )


def shown_answer(answer: A) -> A | str:
    """A stored answer without the secret of its file. Other answers stay as they are."""
    if isinstance(answer, str) and answer.startswith("filekey_") and (name := file_name(answer)):
        return f"file_{file_id(answer)}/{name}"
    return answer


def shown_answers(answers: Mapping[str, A] | None) -> dict[str, A | str]:
    return {key: shown_answer(answer) for key, answer in answers.items()} if answers else {}


def file_id(answer: str) -> str:
    return _derive_hash(answer, b"id", 16).hex()


def file_key(answer: str) -> bytes:
    return _derive_hash(answer, b"key", 32)


def _derive_hash(text: str, purpose: bytes, size: int) -> bytes:
    return blake2b(text.encode(errors="replace"), digest_size=size, person=purpose).digest()
