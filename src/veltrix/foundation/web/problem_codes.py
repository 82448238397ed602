"""All error codes of the API with their HTTP statuses, and their translated messages.

A problem is an error response (RFC 9457); a fault is an error in one field. Codes are part of the API and
never change. Messages may; they are the parts `problems` and `faults` of the catalogues, with parameters in
braces.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from veltrix.domain.outcomes import Refusal
from veltrix.formats.texts import texts

REFUSALS: Final[dict[str, int]] = {
    Refusal.OVERSIZED: 422,
    Refusal.UNKNOWN_VERSION: 422,
    Refusal.MALFORMED: 422,
    Refusal.QUARANTINED: 422,
    Refusal.UNKNOWN_EVENT: 404,
    Refusal.SLUG_TAKEN: 409,
    Refusal.VERSION_CONFLICT: 412,
    Refusal.EVENT_CANCELLED: 409,
    Refusal.EVENT_ENDED: 409,
    Refusal.EVENT_POSTPONED: 409,
    Refusal.INVALID_CHANGE: 422,
    Refusal.NOT_OPEN: 409,
    Refusal.NOT_ENDED_YET: 409,
    Refusal.NOT_DELETABLE: 409,
    Refusal.DRAW_NOT_DUE: 409,
    Refusal.WINDOW_NOT_OPEN_YET: 409,
    Refusal.WINDOW_OVER: 409,
    Refusal.ACCESS_CODE_REQUIRED: 403,
    Refusal.ACCESS_CODE_INVALID: 403,
    Refusal.ACCESS_CODE_USED_UP: 403,
    Refusal.NOT_INVITED: 403,
    Refusal.INVITATION_USED: 409,
    Refusal.UNKNOWN_REGISTRATION: 404,
    Refusal.LINK_REPLACED: 410,
    Refusal.NOT_ACTIVE: 409,
    Refusal.NOT_APPLIED: 409,
    Refusal.NOT_HELD: 409,
    Refusal.HOLD_NOT_DUE: 409,
    Refusal.ORGANIZER_MUST_CONFIRM: 403,
    Refusal.ORGANIZER_MUST_CHANGE: 403,
    Refusal.UNKNOWN_TICKET: 404,
    Refusal.TICKET_CHECKED_IN: 409,
    Refusal.TICKET_REPLACED: 410,
    Refusal.TEST_MODE_TICKET: 409,
    Refusal.NOT_CONFIRMED: 409,
    Refusal.PASS_USED_UP: 409,
    Refusal.REFUND_IN_PROGRESS: 409,
    Refusal.NOT_ON_LIST: 409,
    Refusal.LIST_NOT_OPEN: 409,
    Refusal.ALREADY_CHECKED_IN: 409,
    Refusal.NOT_CHECKED_IN: 409,
    Refusal.FORM_VERSION_OUTDATED: 422,
    Refusal.UNKNOWN_TICKET_TYPE: 422,
    Refusal.TICKET_TYPE_NOT_ON_SALE: 409,
    Refusal.PARTY_TOO_LARGE: 422,
    Refusal.SLOT_NOT_OFFERED: 422,
    Refusal.ADDON_NOT_ALLOWED: 422,
    Refusal.PRICE_REFUSED: 422,
    Refusal.PAYMENT_REFUSED: 422,
    Refusal.MEMBERSHIP_REQUIRED: 403,
    Refusal.TICKETS_PER_MEMBER: 409,
    Refusal.ALREADY_ENTERED: 409,
    Refusal.ALREADY_REGISTERED: 409,
    Refusal.TICKETS_PER_PERSON: 409,
    Refusal.DRAW_HAS_PRIORITY: 409,
    Refusal.FULL: 409,
    Refusal.WAITLIST_FULL: 409,
    Refusal.MAILBOX_UNPAID: 409,
    Refusal.NETWORK_UNPAID: 409,
    Refusal.ENTRY_LOCKED: 409,
    Refusal.SEAT_NOT_OFFERED: 422,
    Refusal.SEAT_TAKEN: 409,
}
"""The errors that the business rules decide, in order of precedence.

A retry with the same Idempotency-Key gets the same response.
"""

REJECTIONS: Final[dict[str, int]] = {
    "malformed_json": 400,
    "invalid_header": 400,
    "invalid_query": 400,
    "bad_cursor": 400,
    "weak_key": 400,
    "unauthorized": 401,
    "forbidden": 403,
    "passkey_refused": 400,
    "openid_refused": 400,
    "openid_unknown": 403,
    "single_events_only": 403,
    "access_suspended": 403,
    "form_expired": 403,
    "organizers_only": 403,
    "not_found": 404,
    "unknown_decision": 404,
    "unknown_endpoint": 404,
    "unknown_notice": 404,
    "unknown_door": 404,
    "unknown_template": 404,
    "unknown_choice": 404,
    "unknown_batch": 404,
    "offer_over": 410,
    "address_link_over": 410,
    "sign_up_link_over": 410,
    "too_many_sign_ups": 409,
    "tickets_link_over": 410,
    "unknown_secret": 404,
    "unknown_member": 404,
    "unknown_api_key": 404,
    "unknown_suppression": 404,
    "unknown_message": 404,
    "message_sent": 409,
    "too_many_messages": 409,
    "unknown_invitation": 404,
    "too_many_invitations": 409,
    "unknown_file": 404,
    "no_uploads": 409,
    "uploads_full": 409,
    "unknown_payment": 404,
    "unknown_job": 404,
    "unknown_order": 404,
    "unknown_series": 404,
    "no_card": 404,
    "method_not_allowed": 405,
    "request_timeout": 408,
    "last_secret": 409,
    "date_taken": 409,
    "only_together": 409,
    "card_too_early": 409,
    "no_payment_account": 409,
    "no_mail_account": 409,
    "no_payouts": 409,
    "dates_refused": 409,
    "no_bank_account": 409,
    "no_refund_by_file": 409,
    "refund_file_closed": 409,
    "payment_being_recorded": 409,
    "refund_in_file": 409,
    "refund_file_outdated": 409,
    "refunds_unconfirmed": 409,
    "no_invoice_details": 409,
    "practice_invoice": 409,
    "real_payment": 409,
    "receipt_unpaid": 409,
    "too_many_invoices": 409,
    "no_electronic_invoice": 404,
    "person_erased": 409,
    "wrong_mail_code": 422,
    "already_member": 409,
    "last_owner": 409,
    "too_many_mails": 409,
    "too_many_members": 409,
    "too_many_passkeys": 409,
    "too_many_api_keys": 409,
    "too_many_endpoints": 409,
    "too_many_doors": 409,
    "too_many_templates": 409,
    "too_many_secrets": 409,
    "dates_updating": 409,
    "precondition_failed": 412,
    "body_too_large": 413,
    "unsupported_media_type": 415,
    "invalid_body": 422,
    "scan_reused": 422,
    "invalid_ticket": 422,
    "key_reused": 422,
    "too_many_codes": 429,
    "too_many_requests": 429,
    "internal": 500,
    "event_busy": 503,
    "imports_busy": 503,
    "outcome_unknown": 503,
    "overloaded": 503,
    "stopping": 503,
    "too_many_streams": 503,
    "payment_provider_unavailable": 503,
    "upgrade_in_progress": 503,
    "unavailable": 503,
}
"""The errors returned before anything is appended to the log: syntax, size, rate, load, unknown resources."""

STATUS: Final = {str(code): status for code, status in (REFUSALS | REJECTIONS).items()}


class ProblemText(NamedTuple):
    title: str
    detail: str


class FaultText(NamedTuple):
    fault: str
    remedy: str


def problem_text(code: str, language: str) -> ProblemText:
    return ProblemText(**texts(language, "problems")[code])


def fault_text(code: str, language: str) -> FaultText:
    return FaultText(**texts(language, "faults")[code])
