"""Stores and serves blank forms: public PDFs that registrants download, fill in and upload again.

An organizer attaches a blank form to a question of the registration form that asks for a file.
"""

from __future__ import annotations

from collections import Counter
from hashlib import blake2b
from urllib.parse import quote

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.features.answer_files.downloads import download_headers
from veltrix.formats.encoding.file_answers import file_name, upload_token
from veltrix.foundation.records.store import RecordStore
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import ORGANIZER, BodySchema, Operation, QueryParam
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import Scope
from veltrix.ports.event_query import EventQuery
from veltrix.ports.paging import recent_events
from veltrix.ports.registration import Ports


class BlankForm(msgspec.Struct):
    """An uploaded form."""

    blank_form: str  # the download path


class BlankForms:
    def __init__(self, ports: Ports, signer: Signer) -> None:
        self._ports = ports
        # Each record holds (file name, content).
        self._files = RecordStore(ports.documents, signer, ports.entropy, "blank_form", tuple[str, bytes])

    @Operation(
        "POST",
        "/v1/blank-forms",
        "uploadBlankForm",
        "Upload a blank form for a file question",
        ORGANIZER,
        "A PDF of up to 2 MB. Anybody who knows its address can download it.",
        scope=Scope.WRITE,
        upload_max_bytes=limits.BLANK_FORM_MAX_BYTES,
        replay="upload",
        filters_by_event=True,
        query=(QueryParam("name", "The file's name.", {"type": "string"}),),
        body=(BodySchema(None, "application/octet-stream", "The file"),),
        returns="What to put into the question",
    )
    async def upload(self, request: HttpRequest, organizer: str, query: Query) -> BlankForm:
        content = await request.file(limits.BLANK_FORM_MAX_BYTES)
        # The token is "upload_<content hash>/<name>.<extension>", with the extension detected from the
        # content. The form is public, so the hash needs no secret seed.
        token = upload_token(seed=b"", name=query.get("name", ""), content=content) or ""
        if not token.endswith(".pdf"):
            raise invalid_body(FieldFault("", "no_pdf"))
        form_id = blake2b(token.encode(), digest_size=16).hexdigest()
        now_ms = self._ports.clock.now_ms()
        if await self._files.get(organizer, form_id) is None:
            await self._make_room(organizer, now_ms)
            await self._files.add(self._files.new(organizer, form_id, (file_name(token), content), now_ms))
        return BlankForm(_path(organizer, form_id))

    @Operation(
        "GET",
        "/forms/{organizer}/{form}",
        "blankForm",
        "A blank form",
        documented=False,
        open_to=Audience.EVERYBODY,
    )
    async def download(self, request: HttpRequest) -> HttpResponse:
        record = await self._files.get(request.params["organizer"], request.params["form"])
        if record is None:
            raise Problem("not_found")
        name, content = record.value
        return HttpResponse(200, content, download_headers(name), b"application/pdf")

    async def _make_room(self, organizer: str, now_ms: int) -> None:
        """If the organizer has the maximum number of forms, delete the form that has been unused the longest.

        A form is in use until the last event that refers to it ends. Raises `Problem` if all are in use.
        """
        # Read one record at a time, because each contains a whole PDF.
        form_ids = [record.id async for page in self._files.pages(organizer, size=1) for record in page]
        if len(form_ids) < limits.BLANK_FORMS_MAX:
            return
        needed_until_ms = Counter[str | None]()
        for view in await recent_events(self._ports.queries, EventQuery(organizer), now_ms):
            spec = view.event.spec
            # The union of two counters keeps the larger value, here the later end.
            needed_until_ms |= Counter(
                {question.blank_form: spec.effective_end_ms() for question in spec.form.questions}
            )
        # `form_ids` lists the newest first, so reversing it selects the earliest upload in a tie.
        oldest = min(reversed(form_ids), key=lambda form: needed_until_ms[_path(organizer, form)])
        if needed_until_ms[_path(organizer, oldest)] > now_ms:
            raise invalid_body(FieldFault("", "many_blank_forms", {"most": limits.BLANK_FORMS_MAX}))
        await self._files.remove(organizer, oldest)


def _path(organizer: str, form: str) -> str:
    return f"/forms/{quote(organizer, safe='')}/{form}"
