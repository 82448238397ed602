"""API operations on mail templates: list, read, save, delete, preview, and send a test mail.

A template replaces the standard text of one kind of mail ("notice") in one language, such as the German
confirmation. It is stored as a `NoticeTemplate`, whose version rises with each save. For validation and
rendering, its texts go to `Previews` as a `Draft`. A draft with empty texts stands for the standard text.
"""

from __future__ import annotations

from typing import Annotated, Final

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event
from veltrix.domain.languages import canonical_tag
from veltrix.features.messaging.suppressions import email_hashes
from veltrix.features.messaging.webhook_endpoints import Ordered
from veltrix.features.messaging.webhook_operations import action_response, replay_action, request_id
from veltrix.formats.encoding.encryption import NONCE_BYTES, encrypt_secret
from veltrix.formats.formatting.email_addresses import mailable_email
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.commands.submitter import CommandSubmitter, RandomBytes
from veltrix.foundation.records.brandings import BrandingStore
from veltrix.foundation.schemas.registration_requests import check_email
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.headers import etag
from veltrix.foundation.web.operations import TEMPLATES, Idempotency, Operation
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import HttpRequest, JsonResponse, json_response
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.branding import Branding
from veltrix.ports.errors import Rejected
from veltrix.ports.notification.admin_actions import AdminAction, AdminActionKind
from veltrix.ports.notification.previews import Draft, Previews
from veltrix.ports.notification.settings import NoticeTemplate
from veltrix.ports.registration import NotificationPorts
from veltrix.ports.system import Clock

Source = Annotated[str, Meta(max_length=limits.TEMPLATE_MAX_CHARS)]
Subject = Annotated[
    str, Meta(max_length=limits.TEMPLATE_SUBJECT_MAX_CHARS, examples=["See you: {{ title }}"])
]
_SAVE_ATTEMPTS: Final = 3


class TemplateIn(msgspec.Struct, forbid_unknown_fields=True):
    """A template for one kind of notice in one language. Without `html`, that is made from `text`."""

    subject: Subject
    text: Source
    html: Source = ""


class TemplateHead(msgspec.Struct):
    """One of your templates."""

    kind: str
    locale: str
    version: int
    subject: str
    changed_at: str


class TemplateOut(msgspec.Struct):
    """One of your templates. `warnings` lists likely mistakes."""

    kind: str
    locale: str
    version: int
    subject: str
    text: str
    html: str
    changed_at: str
    warnings: list[str]


class VariableOut(msgspec.Struct):
    """A variable for templates. A personal one can be inserted, but not used in conditions or filters."""

    name: str
    meaning: str
    personal: bool


class TemplateList(msgspec.Struct):
    """Your templates, and the kinds and variables for new ones. Kinds without a template use the standard
    text."""

    items: list[TemplateHead]
    kinds: list[str]
    variables: list[VariableOut]
    next_cursor: str | None = None


class PreviewBody(msgspec.Struct, forbid_unknown_fields=True):
    """The text to preview; without one, the present text. `event`: one of yours; without one, a sample
    event."""

    subject: Subject | UnsetType = UNSET
    text: Source | UnsetType = UNSET
    html: Source | UnsetType = UNSET
    event: Annotated[str, Meta(max_length=64)] | UnsetType = UNSET


class TestBody(PreviewBody, kw_only=True):
    """A preview that is sent to your address."""

    to: Annotated[str, Meta(min_length=3, max_length=limits.EMAIL_MAX_CHARS, examples=["me@example.org"])]


class Preview(msgspec.Struct):
    """A mail to a sample person. `source`: `draft` (the text in the request), `yours`, or `standard`."""

    source: str
    subject: str
    text: str
    html: str
    warnings: list[str]


_EXAMPLE: Final = {
    "subject": "See you soon: {{ title }}",
    "text": "Hello {{ name }},\n\n{{ title }} begins on {{ date }} at {{ time }}.\n\n{{ link }}\n",
}


class MailTemplateOperations:
    def __init__(
        self,
        clock: Clock,
        settings: LiveSettings,
        signer: Signer,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        brandings: BrandingStore,
        notification_ports: NotificationPorts,
        previews: Previews,
    ) -> None:
        self._clock = clock
        self._settings = settings
        self._signer = signer
        self._event_cache = event_cache
        self._submitter = submitter
        self._brandings = brandings
        self._notification_ports = notification_ports
        self._previews = previews

    @Operation(
        "GET",
        "/v1/templates",
        "listTemplates",
        "List your templates",
        TEMPLATES,
        "Also lists the kinds of notices, and the variables for templates.",
        scope=Scope.READ,
        returns="The complete list",
    )
    async def list_templates(self, organizer: str) -> TemplateList:
        templates = await self._notification_ports.notification_settings.templates(organizer)
        summaries = [
            TemplateHead(
                template.kind,
                template.locale,
                template.version,
                template.subject,
                format_timestamp(template.created_ms),
            )
            for template in templates
        ]
        variables = [
            VariableOut(variable.name, variable.meaning, variable.personal)
            for variable in self._previews.variables
        ]
        return TemplateList(summaries, list(self._previews.kinds), variables)

    @Operation(
        "GET",
        "/v1/templates/{kind}/{locale}",
        "getTemplate",
        "Read a template",
        TEMPLATES,
        scope=Scope.READ,
        etag=True,
        returns="The template",
        problems=("unknown_template",),
    )
    async def read(self, request: HttpRequest) -> JsonResponse[TemplateOut]:
        return self._response(await self._load(request))

    @Operation(
        "PUT",
        "/v1/templates/{kind}/{locale}",
        "saveTemplate",
        "Save a template",
        TEMPLATES,
        "The template is first rendered for every case, and errors are reported. From then on, people"
        " with this locale get this text.",
        scope=Scope.WRITE,
        etag=True,
        if_match=True,
        example=_EXAMPLE,
        returns="The template",
        problems=("too_many_templates",),
    )
    async def save(self, request: HttpRequest, organizer: str, body: TemplateIn) -> JsonResponse[TemplateOut]:
        """Save a template after checking that it renders for every kind of recipient."""
        draft = self._valid_draft(request, body.subject, body.text, body.html)
        notification_settings = self._notification_ports.notification_settings
        accepted_versions = request.if_match()
        for _ in range(_SAVE_ATTEMPTS):
            latest = await notification_settings.template(organizer, draft.kind, draft.locale)
            if accepted_versions is not None and (latest.version if latest else 0) not in accepted_versions:
                raise Problem("precondition_failed")
            if latest is None:
                await self._check_limit(organizer)
            template = NoticeTemplate(
                organizer,
                draft.kind,
                draft.locale,
                latest.version + 1 if latest else 1,
                draft.subject,
                draft.text,
                draft.html,
                self._clock.now_ms(),
            )
            try:
                await notification_settings.save_template(template)
            except Rejected:  # another version was saved meanwhile: save after it, unless If-Match forbids it
                continue
            return self._response(template)
        raise Problem("overloaded").retry_after(1)

    @Operation(
        "DELETE",
        "/v1/templates/{kind}/{locale}",
        "removeTemplate",
        "Delete a template",
        TEMPLATES,
        "People get the standard text again.",
        scope=Scope.WRITE,
        problems=("unknown_template",),
    )
    async def remove(self, request: HttpRequest, organizer: str) -> None:
        (kind, locale) = _kind_and_locale(request)
        if not await self._notification_ports.notification_settings.drop_template(organizer, kind, locale):
            raise Problem("unknown_template")

    @Operation(
        "POST",
        "/v1/templates/{kind}/{locale}/preview",
        "previewTemplate",
        "Preview a mail",
        TEMPLATES,
        "Renders the template in the request, or else the current template.",
        scope=Scope.READ,
        idempotency=Idempotency.READ_ONLY,
        example={},
        body_required=False,
        problems=("unknown_event",),
        returns="Subject, text and HTML, with sample data",
    )
    async def preview(self, request: HttpRequest, body: PreviewBody) -> Preview:
        draft, source = await self._draft_to_preview(request, body)
        event = await self._event(request, body)
        preview = self._previews.preview(draft, event, await self._branding(request, event))
        warnings = self._previews.warnings(draft) if draft.text else []
        return Preview(source, preview.subject, preview.text, preview.html, warnings)

    @Operation(
        "POST",
        "/v1/templates/{kind}/{locale}/test",
        "testTemplate",
        "Send a test mail",
        TEMPLATES,
        "Sent within seconds, with sample data.",
        scope=Scope.WRITE,
        replay=replay_action,
        problems=("unknown_event",),
        example={"to": "me@example.org"},
        returns="The request was accepted",
    )
    async def test(self, request: HttpRequest, organizer: str, key: ApiKey, body: TestBody) -> Ordered:
        faults = list(check_email("/to", body.to, self._settings.current.private_domains))
        recipient = mailable_email(body.to)
        if faults or recipient is None:
            raise invalid_body(*faults)
        draft, _ = await self._draft_to_preview(request, body)
        event = await self._event(request, body)
        request_identity = self._submitter.request_identity(
            request, f"POST /v1/templates/{draft.kind}/{draft.locale}/test"
        )
        idempotency_id = request_id(organizer, request_identity)
        message = self._previews.mail(
            draft,
            event,
            recipient,
            idempotency_id.replace("cmd_", "tst_"),  # the mail's Message-ID
            await self._branding(request, event),
        )
        action_number = await send_test_mail(
            self._clock,
            self._signer,
            self._submitter.random_bytes,
            self._notification_ports,
            key,
            recipient,
            message,
            idempotency_id,
        )
        # `Ordered` acknowledges a queued task. It has nothing to do with ticket orders.
        return action_response(Ordered(action_number), request)

    async def _draft_to_preview(self, request: HttpRequest, body: PreviewBody) -> tuple[Draft, str]:
        """Return the draft to render and its source.

        The source is `draft` for the request's texts, `yours` for the saved template, or `standard`.
        """
        if isinstance(body.text, str) or isinstance(body.subject, str) or isinstance(body.html, str):
            parts = [part if isinstance(part, str) else "" for part in (body.subject, body.text, body.html)]
            return self._valid_draft(request, *parts), "draft"
        organizer, (kind, locale) = request.organizer_key.organizer, _kind_and_locale(request)
        saved = await self._notification_ports.notification_settings.template(organizer, kind, locale)
        if saved is not None:
            return Draft(kind, locale, saved.subject, saved.text, saved.html), "yours"
        # Use dummy texts, to validate only the kind and locale.
        self._validate(Draft(kind, locale, subject="-", text="-"))
        return Draft(kind, locale, subject="", text=""), "standard"

    def _valid_draft(self, request: HttpRequest, subject: str, text: str, html: str) -> Draft:
        draft = Draft(*_kind_and_locale(request), subject, text, html)
        self._validate(draft)
        return draft

    def _validate(self, draft: Draft) -> None:
        faults = self._previews.faults(draft)
        if faults:
            raise invalid_body(*(FieldFault(f"/{fault.field}", fault.code, fault.params) for fault in faults))

    async def _branding(self, request: HttpRequest, event: Event | None) -> Branding:
        return await self._brandings.find(request.organizer_key.organizer, event.id if event else "")

    async def _event(self, request: HttpRequest, body: PreviewBody) -> Event | None:
        """Return the organizer's event to show in the preview, or None to use a sample event."""
        if not isinstance(body.event, str):
            return None
        event = (await self._event_cache.find(body.event)).event
        if event.organizer != request.organizer_key.organizer:
            raise Problem("unknown_event")
        return event

    async def _check_limit(self, organizer: str) -> None:
        if (
            len(await self._notification_ports.notification_settings.templates(organizer))
            >= limits.TEMPLATES_PER_ORGANIZER_MAX
        ):
            raise Problem("too_many_templates", params={"most": limits.TEMPLATES_PER_ORGANIZER_MAX})

    async def _load(self, request: HttpRequest) -> NoticeTemplate:
        organizer = request.organizer_key.organizer
        template = await self._notification_ports.notification_settings.template(
            organizer, *_kind_and_locale(request)
        )
        if template is None:
            raise Problem("unknown_template")
        return template

    def _response(self, template: NoticeTemplate) -> JsonResponse[TemplateOut]:
        draft = Draft(template.kind, template.locale, template.subject, template.text, template.html)
        body = TemplateOut(
            template.kind,
            template.locale,
            template.version,
            template.subject,
            template.text,
            template.html,
            format_timestamp(template.created_ms),
            [] if self._previews.faults(draft) else self._previews.warnings(draft),
        )
        return json_response(body, headers=[(b"etag", etag(template.version))])


async def send_test_mail(
    clock: Clock,
    signer: Signer,
    random_bytes: RandomBytes,
    notification: NotificationPorts,
    key: ApiKey,
    recipient: str,
    mail: bytes,
    request: str,
) -> int:
    """Queue a rendered test mail as a task for the notification service, and return the task's number.

    `request` is the id of the API request, and serves as the idempotency key.
    """
    encrypted = encrypt_secret(
        msgspec.msgpack.encode((recipient, mail)),
        notification.secret_key,
        random_bytes.token(NONCE_BYTES),
        key.organizer,
        AdminActionKind.DIRECT_MAIL,
    )
    action = AdminAction(
        AdminActionKind.DIRECT_MAIL,
        key.organizer,
        clock.now_ms(),
        # Erasing a person's data finds the mail by this hash of the address's canonical spelling.
        addresses=tuple(email_hashes(signer, key.organizer, recipient)[:1]),
        payload=encrypted,
        by=key.id,
        request=request,
    )
    return await notification.notification_settings.add_action(action)


def _kind_and_locale(request: HttpRequest) -> tuple[str, str]:
    """The kind and the normalized locale from the request's path."""
    return request.params["kind"], canonical_tag(request.params["locale"])
