"""Loads and caches the texts of messages: bulk mails that organizers write to an event's attendees.

A text is stored, encrypted, in an admin action (a numbered task for the notification service). Each notice (a
queued mail to one recipient) has that action's number as its `seq`. The action is read again for every batch,
so that deleting the text stops the remaining mails.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.languages import best_tag
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.values import replace
from veltrix.formats.encoding.encryption import DecryptionError, decrypt_secret
from veltrix.formats.formatting.formats import language_of
from veltrix.formats.texts import as_message_template
from veltrix.formats.texts import texts as texts_in
from veltrix.observability.logging import get_logger
from veltrix.ports.notification.admin_actions import AdminActionKind, MessageContent, MessageText
from veltrix.ports.notification.notices import Notice
from veltrix.ports.notification.previews import Draft
from veltrix.ports.notification.settings import NotificationSettingsStore
from veltrix.services.notification.mail.custom_text_language import TemplateFault
from veltrix.services.notification.mail.custom_texts import CustomText

_log = get_logger("notification")
_decoder = msgspec.msgpack.Decoder(MessageContent)
_NO_CONTENT: Final = MessageContent(())
_UNSUBSCRIBE: Final = "unsubscribe"


def compile_message(draft: Draft) -> CustomText:
    """Compile a message in one language, adding an unsubscribe footer if it has no such link.

    Raises `TemplateFault`.
    """
    custom = CustomText(draft)
    if _UNSUBSCRIBE in custom.used_personal_variables:
        return custom
    footer = as_message_template(texts_in(language_of(draft.locale), "documents")["message"]["footer"])
    return CustomText(replace(draft, text=f"{draft.text.rstrip()}\n\n--\n{footer}\n"))


@dataclass(frozen=True, slots=True)
class _Message:
    """A cached message: its encrypted payload, its valid templates by language, and its content."""

    payload: bytes
    texts: dict[str, CustomText]
    content: MessageContent = _NO_CONTENT


class MessageTexts:
    """A cache of compiled messages. `prepare` fills it, so that the other methods need no I/O."""

    def __init__(
        self, notification_settings: NotificationSettingsStore | None = None, secret_key: bytes = b""
    ) -> None:
        self._notification_settings = notification_settings
        self._secret_key = secret_key
        self._by_seq: dict[int, _Message] = {}

    @classmethod
    def of(cls, drafts: Sequence[Draft]) -> MessageTexts:
        """Return a cache that holds an unsent message under number 0, for previews.

        Raises `TemplateFault`.
        """
        cache = cls()
        cache._by_seq[0] = _Message(b"", {draft.locale: compile_message(draft) for draft in drafts})
        return cache

    async def prepare(self, notices: Iterable[Notice]) -> None:
        """Load the messages that the notices refer to. Storage errors propagate."""
        store = self._notification_settings
        organizers = {notice.seq: notice.organizer for notice in notices if notice.kind == NoticeKind.MESSAGE}
        for seq, organizer in organizers.items():
            actions = [] if store is None else await store.actions(after_seq=seq - 1, limit=1)
            exists = actions and actions[0].seq == seq and actions[0].kind is AdminActionKind.MESSAGE
            payload = actions[0].payload if exists else b""
            message = self._by_seq.pop(seq, None)
            if message is None or message.payload != payload:
                message = self._decrypt(organizer, payload)
            self._by_seq[seq] = message
        while len(self._by_seq) > max(limits.MESSAGES_CACHED, len(organizers)):  # the whole batch must stay
            del self._by_seq[next(iter(self._by_seq))]

    def stop_reason(self, notice: Notice, now_ms: int) -> str:
        """Return why the notice's message must no longer be sent, or an empty string."""
        message = self._by_seq.get(notice.seq)
        if message is None or not message.payload:
            return "the message was stopped"
        return "it is too late for the message" if 0 < message.content.expires_ms <= now_ms else ""

    def category(self, notice: Notice) -> str:
        """Return the category of the notice's message, or an empty string for other mails."""
        message = self._by_seq.get(notice.seq) if notice.kind == NoticeKind.MESSAGE else None
        return "" if message is None else message.content.category

    def news_text(self, notice: Notice, locale: str) -> MessageText | None:
        """Return the news in the recipient's `locale`, or else in its first language."""
        texts = {text.locale: text for text in self._by_seq[notice.seq].content.texts}
        return texts[best_tag((locale,), texts) or next(iter(texts))] if texts else None

    def shows_balance(self, notice: Notice) -> bool:
        """Return whether the notice is a message that lists its recipient's tickets and balance."""
        message = self._by_seq.get(notice.seq) if notice.kind == NoticeKind.MESSAGE else None
        return message is not None and any(
            "seats" in text.used_personal_variables for text in message.texts.values()
        )

    def find(self, notice: Notice, locale: str, default: str) -> CustomText | None:
        """Return the message's template in the recipient's `locale`, the event's `default`, or else any
        language.
        """
        message = self._by_seq.get(notice.seq)
        if message is None or not message.texts:
            return None
        tag = best_tag((locale, default), message.texts)
        return message.texts[tag] if tag else next(iter(message.texts.values()))

    def _decrypt(self, organizer: str, payload: bytes) -> _Message:
        texts: dict[str, CustomText] = {}
        if not payload:
            return _Message(payload, texts)
        try:
            content = _decoder.decode(
                decrypt_secret(payload, self._secret_key, organizer, AdminActionKind.MESSAGE)
            )
        except (DecryptionError, msgspec.DecodeError):
            return _Message(payload, texts)
        for text in content.texts:
            try:
                texts[text.locale] = compile_message(draft_of(text))
            except TemplateFault as fault:  # another version of Veltrix accepted it
                _log.warning(
                    "template_unusable", organizer=organizer, kind=NoticeKind.MESSAGE.value, error=str(fault)
                )
        return _Message(payload, texts, content)


def draft_of(text: MessageText) -> Draft:
    """A message's text as a draft of a mail."""
    return Draft(NoticeKind.MESSAGE, text.locale, text.subject, text.text)
