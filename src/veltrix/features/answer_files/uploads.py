"""Accepts uploads for file questions. A later order or change refers to the file by its token."""

from __future__ import annotations

from collections.abc import Callable, Mapping

import msgspec
from starlette.types import Scope as AsgiScope

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event, EventStatus
from veltrix.formats.encoding.encryption import AddressHashes
from veltrix.formats.encoding.file_answers import upload_token
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.records.answer_files import AnswerFileStore
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import PUBLIC, BodySchema, Operation, QueryParam
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.rate_limits import site_network
from veltrix.foundation.web.requests import HttpRequest
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import Scope


class UploadedFile(msgspec.Struct):
    """A stored file."""

    answer: str


class AnswerUploads:
    def __init__(
        self,
        settings: LiveSettings,
        signer: Signer,
        event_cache: EventCache,
        files: AnswerFileStore,
        client_address: Callable[[AsgiScope, Mapping[bytes, bytes]], str],
    ) -> None:
        self._settings = settings
        self._hashes = AddressHashes.from_secret(signer.secret)
        self._event_cache = event_cache
        self._files = files
        self._client_address = client_address

    @Operation(
        "POST",
        "/v1/events/{event}/answer-files",
        "uploadAnswerFile",
        "Upload a file for a question",
        PUBLIC,
        "A PDF or a photo of up to 10 MB. It is deleted after a day, unless a registration uses it.",
        scope=Scope.WRITE,
        open_to=Audience.EVERYBODY,
        upload_max_bytes=limits.ANSWER_FILE_MAX_BYTES,
        replay="upload",
        query=(QueryParam("name", "The file's name.", {"type": "string"}),),
        body=(BodySchema(None, "application/octet-stream", "The file"),),
        returns="The answer to send",
        problems=("unknown_event", "no_uploads", "uploads_full"),
    )
    async def upload(self, request: HttpRequest, event_id: str, query: Query) -> UploadedFile:
        event = (await self._event_cache.find(event_id)).event
        if event.status is EventStatus.DRAFT or (request.key and request.key.organizer != event.organizer):
            raise Problem("unknown_event")
        content = await request.file(limits.ANSWER_FILE_MAX_BYTES)
        token = await self.save(
            request, event, request.derive_bytes("file", 32), query.get("name", ""), content
        )
        if token is None:
            raise invalid_body(FieldFault("", "answer_file"))
        return UploadedFile(token)

    async def save(
        self, request: HttpRequest, event: Event, seed: bytes, name: str, content: bytes
    ) -> str | None:
        """Store a file and return its token, or None if the file is not acceptable.

        Repeating an upload with the same secret `seed` gives the same token. Raises `Problem`.
        """
        if not event.spec.form.file_keys or event.status not in (EventStatus.OPEN, EventStatus.CLOSED):
            raise Problem("no_uploads")
        if (
            len(content) > limits.ANSWER_FILE_MAX_BYTES
            or (token := upload_token(seed, name, content)) is None
        ):
            return None
        # The store identifies the uploader by a keyed hash of the client's network.
        network = self._hashes.of(
            event.organizer, site_network(self._client_address(request.scope, request.headers))
        )
        await self._files.save(
            event.organizer, token, content, network, self._settings.current.answer_files_max_bytes
        )
        return token
