"""The limits that users meet, that depend on each other, or that several modules share.

Any other constant is in the module that uses it. Limits that operators can change have their default here and
are read through `veltrix.config`. `check_relations` runs when this module is imported, so that a
contradiction stops the process at once.
"""

from __future__ import annotations

from typing import Final

DAY_MS: Final = 24 * 3_600_000
"""The unit of limits in days."""

# -- requests ------------------------------------------------------------------------------------
BODY_MAX_BYTES: Final = 64 * 1024
HEADER_VALUE_MAX_CHARS: Final = 256
PUBLIC_KEY_MIN_BITS: Final = 128  # of an Idempotency-Key from a public client, so that it is unguessable
WAIT_DEFAULT_S: Final = 10.0  # how long a request waits for its decision before it gets a 202
WAIT_MAX_S: Final = 60.0
PAGE_DEFAULT_ROWS: Final = 50
PAGE_MAX_ROWS: Final = 500
FAULTS_MAX: Final = 50  # validation errors in one response
DETAIL_MAX_CHARS: Final = 500
PASTED_VALUE_MAX_CHARS: Final = 200
"""The length of a pasted amount, IBAN, BIC, colour or code, including surrounding text."""
INTAKE_WAIT_MAX_S: Final = 10.0  # then a queued request starts, or a new visitor gets a waiting page
PAGE_RETRY_MAX_S: Final = 60  # the longest pause of a waiting page
FORM_FIELDS_MAX: Final = 5_000
FORM_HELD_MAX_S: Final = 45.0  # two failovers of the database; many proxies give up after 60 s
FORM_HELD_MAX_BYTES: Final = 3 * BODY_MAX_BYTES  # percent-encoded; a larger body stays in its socket
IDEMPOTENCY_KEY_DAYS: Final = 30
PUBLIC_IDEMPOTENCY_KEY_DAYS: Final = 1  # without an API key
UPLOAD_TIMEOUT_S: Final = 600.0
UPLOAD_FIELDS_MAX: Final = 1_000
FACTS_CURSOR_MAX_CHARS: Final = 6_000
HELD_REQUESTS_MAX: Final = 20_000  # requests that wait for their decision; further ones get a 202
STREAM_CLIENTS_MAX: Final = 20_000  # clients of server-sent event streams
STREAM_HEARTBEAT_S: Final = 15.0
STREAM_RESUME_FACTS_MAX: Final = 20_000
RATE_PER_ADDRESS_PER_S: Final = 10_000  # requests from one IP address
RATE_BURST_PER_ADDRESS: Final = 50_000
RATE_ADDRESSES_MAX: Final = 100_000

# -- the HTTP server -----------------------------------------------------------------------------
HTTP_PROCESSES_MAX: Final = 64
HTTP_PROCESSES_USEFUL: Final = 8  # further processes only wait for the deciding process
LISTEN_BACKLOG: Final = 16_384
CONNECTIONS_MAX: Final = 1_000_000
CONNECTIONS_SHARE_ONE_ADDRESS: Final = 0.75
HEADERS_TIMEOUT_S: Final = 20.0
HEADERS_MAX_BYTES: Final = 64 * 1024
CONNECTION_IDLE_S: Final = 75.0
PROXY_IDLE_S: Final = 630.0  # longer than proxies keep idle connections: Google's load balancer 600 s
CONNECTION_UNREAD_S: Final = 60.0  # how long a client may leave its response unread

# -- an event ------------------------------------------------------------------------------------
TEXT_MAX_CHARS: Final = 200
DESCRIPTION_MAX_CHARS: Final = 10_000
TEXT_REFERENCES_MAX: Final = 100  # links like [text][label], each of which repeats an address
TEXT_NESTING_MAX: Final = 6  # levels of lists, and of quotes, in formatted text
LANGUAGES_MAX: Final = 30
PROGRAMME_MAX: Final = 100
PROGRAMME_DAYS_MAX: Final = 60
SLUG_MAX_CHARS: Final = 64
REFERRAL_MAX_CHARS: Final = 40  # a longer one is cut
POOLS_MAX: Final = 50
TICKET_TYPES_MAX: Final = 50
POOLS_PER_TICKET_TYPE_MAX: Final = 12
CAPACITY_MAX: Final = 10_000_000
ONLINE_SEATS: Final = 10_000  # of a new online event, unless the organizer enters a number
WINDOWS_MAX: Final = 20
WITHDRAWAL_TOLERANCE_MS: Final = 10_000
"""A change that ends a sale this soon ends it at once, because the sender's clock may be ahead."""
WAITLIST_MAX: Final = 200_000
EVENT_DAYS_MAX: Final = 60
JOIN_URL_MAX_CHARS: Final = 2_000
TICKETS_FORM_MAX_BYTES: Final = 1024 * 1024  # the console's page with all tickets and codes of an event
DRAFT_DAYS: Final = 30
DRAFT_FIELDS_MAX: Final = 200
PREVIEW_DAYS: Final = 365  # how long the link to a draft works at most

# -- time slots ----------------------------------------------------------------------------------
SLOTS_MAX: Final = 2_000
SLOT_ROW_MINUTES_MAX: Final = 1_440
SLOT_ROW_KEY_MAX_CHARS: Final = 48
TIMED_ADDONS_PER_TICKET_MAX: Final = 20
SLOT_EARLY_MS: Final = 900_000  # the door warns if somebody arrives more than this before their slot
SLOT_NOTES_MAX: Final = 50  # an event keeps the notes of this many cancellations of time slots

# -- seating plans -------------------------------------------------------------------------------
HALL_MAX_BYTES: Final = 24 * 1024
HALL_ROWS_MAX: Final = 2_000
HALL_CELLS_MAX: Final = 30_000  # seats and aisles
ROW_CELLS_MAX: Final = 300
SECTION_NAME_MAX_CHARS: Final = 60
SEAT_KEY_MAX_CHARS: Final = 100
SEAT_LISTS_CACHED: Final = 64
"""Rendered lists of seats, each for one part of a hall, one price area and one language."""
HALLS_CACHED: Final = 32

# -- access codes --------------------------------------------------------------------------------
ACCESS_CODES_MAX: Final = 1_000
CODE_BATCHES_MAX: Final = 50
CODES_PER_BATCH_MAX: Final = 20_000  # numbers have 15 bits
CODE_GUESSES_MAX: Final = 20  # wrong access codes per IP address and event
CODE_GUESS_S: Final = 30.0  # the wait for each further guess

# -- questions and their answers -----------------------------------------------------------------
QUESTIONS_MAX: Final = 50
CHOICES_MAX: Final = 50
FORMER_CHOICES_MAX: Final = 100
QUESTION_HELP_MAX_CHARS: Final = 1_000
AGE_MAX_YEARS: Final = 150
ADULT_MIN_AGE: Final = 18
CONSENTS_MAX: Final = 20
ANSWER_MAX_CHARS: Final = 2_000
ANSWERS_KEPT_DAYS_MAX: Final = 3_650
ANSWER_FILE_MAX_BYTES: Final = 10 * 1024 * 1024
ANSWER_FILE_NAME_MAX_CHARS: Final = 60
ANSWER_FILE_USES_MAX: Final = 2_000  # each date of a booking and each visit of a pass is a use
ANSWER_FILES_AT_ONCE_MAX_BYTES: Final = 42 * 1024 * 1024  # in a form without JavaScript, or a person's export
ANSWER_FILES_DEFAULT_BYTES: Final = 5 * 1024**3  # of one organizer
BLANK_FORM_MAX_BYTES: Final = 2 * 1024 * 1024
BLANK_FORMS_MAX: Final = 50  # of one organizer
MISSING_FILES_LISTED_MAX: Final = 1_000
UNUSED_UPLOADS_MAX_BYTES: Final = 1024**3  # of one organizer
UNUSED_UPLOADS_NETWORK_MAX_BYTES: Final = 200 * 1024 * 1024
UNUSED_UPLOAD_KEPT_MS: Final = 24 * 3_600_000
UNDECIDED_UPLOAD_KEPT_MS: Final = 72 * 3_600_000
ANSWER_FILE_REVIEW_MS: Final = 60_000  # after an order or an erasure; otherwise daily

# -- rescheduling --------------------------------------------------------------------------------
RESCHEDULE_AFTER_END_MS: Final = 14 * 86_400_000
"""How long after its planned end an event can be rescheduled or cancelled."""
RESCHEDULE_UNATTENDED_MS: Final = 90 * 86_400_000  # the limit instead if nobody was checked in
POSTPONED_RETENTION_MS: Final = 3 * 365 * 86_400_000  # how long helpers' links and wallet passes await a date
POSTPONED_HOLD_MS: Final = 30 * 86_400_000  # replaces the start as a payment deadline
FULL_REFUND_DAYS: Final = 14  # after an event was moved
REFUND_CUTOFFS_MAX: Final = 50
"""For how many of its postponements an event remembers the lapsed refunds."""
CHANGE_NOTE_MAX_CHARS: Final = 500

# -- series and passes ---------------------------------------------------------------------------
SERIES_DATES_MAX: Final = 1_000  # upcoming dates per series
SERIES_KEPT_DATES_MAX: Final = 2_000  # dates in a series' own record; older ones move to its archive
SERIES_CLOSURE_DAYS_MAX: Final = 366  # the longest period that one request closes
SERIES_CLOSURE_AHEAD_DAYS: Final = 3_660  # how far ahead such a period may begin
SERIES_YEAR_MAX: Final = 2999  # far from where date arithmetic overflows
SERIES_AHEAD_DAYS: Final = 122  # how far ahead the dates of an endless series are created
SERIES_PLANNED_DAYS: Final = 366  # how far ahead the console lets dates of an endless series be left out
SERIES_CHECK_MS: Final = 6 * 3_600_000  # between checks of a series that is up to date
SERIES_RECHECK_MS: Final = 10 * 60_000  # between checks while dates are created or a warning may be due
SERIES_CHUNK: Final = 50  # dates that a job makes together
SERIES_LISTED_DATES_MAX: Final = 6  # upcoming dates that the public page lists without a calendar
SERIES_PER_ORGANIZER_MAX: Final = 1_000
SERIES_RULE_MAX_CHARS: Final = 4_000  # with pasted EXDATE lines; also of one such line
SERIES_WARN_DAYS_MAX: Final = 90
BOOKING_HOLD_S: Final = 24 * 3600  # how long a free date is held while the booking's other dates are decided
BOOKED_DATES_MAX: Final = 100
PASS_VISITS_MAX: Final = 200
PASS_MONTHS_MAX: Final = 60
PASS_EXTENSION_DAYS: Final = 30  # the least time for using a visit whose date was cancelled
WITHDRAWAL_DAYS: Final = 14  # Directive 2011/83/EU, Article 9

# -- draws ---------------------------------------------------------------------------------------
DRAW_ENTRIES_MAX: Final = 200_000  # undecided entries per event
DRAW_CORRECTIONS_MAX: Final = 1_000  # corrected addresses of entries that are not confirmed yet
DRAW_PAYMENT_DAYS: Final = 3
DRAW_RETRY_S: Final = 1.0  # between attempts to close, to fetch the round or to reveal; it doubles
DRAW_RETRY_MAX_S: Final = 15.0
BEACON_GIVE_UP_AFTER_MS: Final = 5 * 60_000  # after the round was due; the protocol allows no less
BEACON_TIMEOUT_S: Final = 5.0  # for each relay
BEACON_RELAYS_MAX: Final = 8
DRAW_PROOF_MAX_BYTES: Final = 64 * 1024
DRAW_LIST_MAX_BYTES: Final = 128 * 1024 * 1024  # the longest list, saved as UTF-16

# -- applications --------------------------------------------------------------------------------
APPLICATIONS_MAX: Final = 20_000  # open applications per event
APPLICATIONS_REPLACED_MAX: Final = 20  # applications that one accepted invitation replaces
APPROVAL_DAYS: Final = 7  # the default time to pay; must not change, because stored events omit it
APPROVAL_DAYS_MAX: Final = 90
APPROVAL_REMINDER_DAYS: Final = 1  # before the time to pay online ends
DECLINE_NOTE_MAX_CHARS: Final = 500

# -- invitations ---------------------------------------------------------------------------------
INVITATIONS_AT_ONCE_MAX: Final = 5_000
INVITATIONS_PER_EVENT_MAX: Final = 100_000  # including revoked invitations
INVITATIONS_PER_DAY: Final = 10_000  # of an organizer, with reminders; the others wait for the next day
INVITATION_JOB_DELAY_MS: Final = 60_000  # then the job starts even if its request has failed
INVITATION_LIST_MAX_BYTES: Final = 1024 * 1024
INVITATION_MESSAGE_MAX_CHARS: Final = 2_000
PASTED_COLUMNS_MAX: Final = 100  # columns searched for names and addresses
INVITATION_REMINDERS_MAX: Final = 2
INVITATION_REMINDER_GAP_MS: Final = 24 * 3_600_000
INVITATION_REVIEW_DELAY_S: Final = 2.5  # answers that arrive within this time share a review

# -- membership lists ----------------------------------------------------------------------------
MEMBERSHIP_LISTS_MAX: Final = 20
MEMBERSHIP_LIST_NAME_MAX_CHARS: Final = 60
MEMBERSHIP_DOMAINS_MAX: Final = 50
MEMBERSHIPS_PER_LIST_MAX: Final = 100_000  # including those that are over
MEMBERSHIPS_PER_ADDRESS_MAX: Final = 100
MEMBERSHIP_IMPORT_LISTED_MAX: Final = 200  # people that an import names for each result

# -- followers, and people who wait for a sale ---------------------------------------------------
SIGN_UPS_MAX: Final = 200_000  # roughly; of an organization's followers, and of one event's sale alerts
SIGN_UP_LINK_DAYS: Final = 7  # afterwards nothing is left of an address that was not confirmed
SIGN_UP_NETWORK_INTERVAL_S: Final = 60  # between sign-ups, by network and organizer
SIGN_UP_NETWORK_BURST: Final = 30
SIGN_UP_MAIL_PERCENT: Final = 10  # of what a mail account may send in a day
SALE_ALERT_LEAD_MS: Final = 15 * 60_000  # between the last mail and the opening of the sale
SALE_ALERT_CHECK_MS: Final = 60_000  # how soon the mails follow a change of the sale

# -- a registration ------------------------------------------------------------------------------
TICKETS_PER_PERSON_MAX: Final = 1_000_000
TICKETS_PER_REGISTRATION_MAX: Final = 50
TICKETS_PER_REGISTRATION: Final = 10  # the default
ADDONS_PER_TICKET_MAX: Final = 10
ORDER_ITEMS_MAX: Final = TICKETS_PER_REGISTRATION_MAX * (
    1 + ADDONS_PER_TICKET_MAX + TIMED_ADDONS_PER_TICKET_MAX
)
OFFER_DAYS: Final = 14  # the least time for accepting the offer of a ticket transfer
RECENT_REGISTRATION_S: Final = 3_600
RECENT_REGISTRATIONS_MAX: Final = 5
NAME_MAX_CHARS: Final = 200
EMAIL_MAX_CHARS: Final = 254  # RFC 5321, 4.5.3.1.3 less the angle brackets
METADATA_MAX_KEYS: Final = 20
METADATA_COLUMNS_MAX: Final = 100  # of an export
METADATA_KEY_MAX_CHARS: Final = 64
METADATA_VALUE_MAX_CHARS: Final = 500
EXTERNAL_REF_MAX_CHARS: Final = 200
HISTORY_MAX_ROWS: Final = 200
NOTE_MAX_CHARS: Final = 5_000
TAG_MAX_CHARS: Final = 50
TAGS_MAX: Final = 20
NOTE_CHANGES_KEPT: Final = 100  # of one registration; older ones are deleted
FORMER_HOLDERS_MAX: Final = 50  # transfers of one ticket with a price
TRANSFERS_FOLLOWED_MAX: Final = 200  # registrations that are read for the page of a previous holder
PASSED_ON_FOLLOWED: Final = 10  # successive transfers through which a payment follows its ticket
ORDER_REGISTRATIONS_MAX: Final = 2_000  # registrations read per order
EARLIER_SCANNED: Final = 20  # a contact's earlier requests that one query scans
PHONES_PER_PASS_MAX: Final = 10  # devices notified of a wallet pass's changes
PASSES_PER_PHONE_MAX: Final = 200

# -- holds and unpaid orders ---------------------------------------------------------------------
HOLD_TTL_MIN_S: Final = 10
HOLD_TTL_MAX_S: Final = 90 * 24 * 3600
ONLINE_HOLD_MINUTES: Final = 30
ONLINE_HOLD_MINUTES_MIN: Final = 5
ONLINE_HOLD_MINUTES_MAX: Final = 7 * 24 * 60
ONLINE_WAITLIST_HOLD_MINUTES: Final = 24 * 60
HOLD_AFTER_QUESTION_DAYS: Final = 3  # the time to pay after the organizer has decided on an unmatched payment
HOLD_AFTER_RESTORE_DAYS: Final = 7
OUTAGE_HOLD_S: Final = 120  # the new time of a hold that ran out during an outage
UNPAID_NETWORK_PERCENT: Final = 30  # the default share of seats that one network may hold unpaid
UNPAID_PROVISIONAL_PERCENT: Final = 20  # a further share, held provisionally until confirmed or paid
PROVISIONAL_HOLD_S: Final = 30 * 60  # greylisting can delay the confirmation mail by 15 minutes
PROVISIONAL_PROMOTED_HOLD_S: Final = 24 * 3600
ASKED_TO_CONFIRM_HOLD_S: Final = 24 * 3600
ASKED_TO_CONFIRM_TRANSFER_HOLD_S: Final = 4 * 24 * 3600  # a transfer takes two working days and a weekend
UNPAID_MAILBOX_TICKETS: Final = 10
UNPAID_CLASS_TICKETS: Final = 40  # the console's default where nobody can pay before the event
SUSPICIOUS_ORDERS: Final = 3  # the fewest unpaid orders that make a mailbox or network suspicious
SUSPICIOUS_PERCENT: Final = 20  # the share of all seats that those orders must hold
SUSPICIOUS_MAILBOX_TICKETS: Final = 8  # for a mailbox, this many tickets also suffice
SUSPICIOUS_TICKETS_MIN: Final = 5  # fewer tickets are never suspicious
TURNED_AWAY_SHOWN_MS: Final = 3 * 24 * 3600 * 1000

# -- prices, payments and refunds ----------------------------------------------------------------
PRICE_MAX_MINOR: Final = 10**12
QUANTITY_DISCOUNTS_MAX: Final = 5
PAYMENTS_MAX: Final = 50  # of one registration
REFUNDS_MAX: Final = 200  # of one registration, including failed ones
REFUND_STEPS_MAX: Final = 5
RETURNING_UNTIL_MAX_H: Final = 8_760
PAYMENT_DAYS_MAX: Final = 90
PAYMENT_DAY_S: Final = 24 * 3600  # shorter in simulations
PAYMENT_MINUTE_S: Final = 60  # also shorter in simulations
NEARLY_PAID_PERCENT: Final = 90

# -- bank transfers ------------------------------------------------------------------------------
TRANSFER_TAKES_MS: Final = 3 * DAY_MS  # the duration of a bank transfer, including a weekend
TRANSFER_DUE_LEAD_MS: Final = DAY_MS  # between a transfer's deadline and the start
TRANSFER_GRACE_LEAD_MS: Final = 3_600_000  # between the end of a grace period and the start
TRANSFER_GRACE_DAYS: Final = 7
BANK_FILES_MAX: Final = 400  # in an archive: a statement for each day
BANK_ARCHIVE_ROWS_MAX: Final = 200_000  # rows in all files of an archive, including duplicates
PAYMENT_QUESTIONS_PER_REGISTRATION_MAX: Final = 20
PAYMENT_QUESTIONS_MAX: Final = 1_000
REFERENCE_OUTDATED_DAYS: Final = 60  # until then, a transfer may be a duplicate or a returned refund
TRANSFER_BEFORE_ORDER_DAYS: Final = 60  # an organizer may enter an order after its money has arrived
DISMISSED_PAYMENT_DAYS: Final = 60  # covers the closing of a month
PAYMENT_QUESTION_DAYS: Final = 400  # longer than a file of a whole year
REFUND_FILE_MAX_PEOPLE: Final = 2_000
RETURNED_REFUND_DAYS: Final = 400  # between a refund file and a statement that shows a refund's return

# -- online payments -----------------------------------------------------------------------------
PAYMENT_CLOSING_S: Final = 60
PAYMENT_LEAST_S: Final = 60 * ONLINE_HOLD_MINUTES_MIN  # the minimum time to pay after queuing for checkout
PAYMENT_CLOSING_DAYS_MAX: Final = 1  # a provider's outage rarely lasts longer
PAYMENT_CLOSED_KEPT_DAYS: Final = 30
PAYMENT_FOLLOWED_DAYS: Final = 400  # a refund may be asked for until long after the event
RETURN_URL_MAX_CHARS: Final = 2_000
PROVIDER_SECRET_MAX_CHARS: Final = 300
PROVIDER_METHODS_MAX: Final = 20
PROVIDER_TITLE_MAX_CHARS: Final = 250
PROVIDER_PAGE_MINUTES: Final = 60  # at Stripe, a payment lasts 30 minutes to a day
PROVIDER_RATE: Final = 25  # requests a second: Stripe's limit for one endpoint, and for all in test mode
STRIPE_LIVE_RATE: Final = 100
MOLLIE_RATE: Final = 32  # ten buyers a second; Mollie sets its limits for each merchant
PROVIDER_RATE_MIN: Final = 5
PROVIDER_RATE_MAX: Final = 500
PROVIDER_RATE_USED: Final = 0.95  # the rest allows for requests that overtake each other
PROVIDER_STEP_S: Final = 2.0  # how long all steps of a payment may take without lowering the rate
PROVIDER_RETRY_S: Final = 10
PROVIDER_TIMEOUT_S: Final = 120.0  # for a whole request, even if its response keeps arriving
ACCOUNTS_REPLACED_MAX: Final = 20  # former provider accounts whose keys are kept for refunds
PROVIDER_NOTICE_MAX_BYTES: Final = 100_000
COMPARED_DAYS: Final = 30  # the default period for comparing payments with the provider's list
COMPARED_LATER_MS: Final = 60_000  # newer payments may not be in the provider's list yet
PAYOUT_PAGES_MAX: Final = 50  # pages of a payout that are summed for display; exports have all
ORGANIZERS_CHECKED_MAX: Final = 100_000  # for failed online refunds, after a start

# -- invoices ------------------------------------------------------------------------------------
INVOICES_MAX: Final = 200  # of an order, with credit notes; then the last one is only credited
INVOICES_BY_BUYER_MAX: Final = 10  # documents per order; then only the organizer can reissue the invoice
REQUESTED_INVOICES_MAX: Final = 100  # documents per order; then only automatic corrections are issued
TAX_PARTS_MAX: Final = 5
KEPT_VAT_VERSIONS_MAX: Final = 200  # earlier versions of an event's ticket types whose sales keep their VAT
INVOICE_ADDRESS_ABOVE_MINOR: Final = {"EUR": 25_000, "GBP": 25_000, "CHF": 40_000}
"""The highest invoice total that needs no buyer address under German, British and Swiss law."""
INVOICE_LINE_MAX_CHARS: Final = 200
INVOICE_NOTE_MAX_CHARS: Final = 1_000
INVOICE_PREFIX_MAX_CHARS: Final = 20
INVOICE_YEARS: Final = 8  # from the end of the year
INVOICE_YEARS_MAX: Final = 30
INVOICE_MONTHS: Final = 6  # how long after the event buyers can request an invoice
INVOICE_DEBOUNCE_S: Final = 60.0  # a booking's invoice is corrected this long after the last change
INVOICE_RETRY_MAX_MS: Final = 3_600_000  # between checks of an invoice that cannot be issued yet
OPEN_INVOICES_LISTED: Final = 100  # on the page; the month's spreadsheet has all
INVOICE_RENDER_BATCH: Final = 50  # invoices that one process renders at once

# -- the door ------------------------------------------------------------------------------------
CHECK_IN_LISTS_MAX: Final = 50
DAY_ADMISSION_LEAD_H: Final = 3  # for a day that begins soon after midnight
CHECK_INS_PER_TICKET_MAX: Final = 1_000
DOOR_LINKS_MAX: Final = 50
DOOR_DEVICES_MAX: Final = 500
DOOR_LINK_DAYS_MAX: Final = 60
DOOR_SERIES_LINK_DAYS_MAX: Final = 366  # how far ahead a link for all dates may end
DOOR_LINK_WARNING_DAYS: Final = 14  # how long before the end of such a link a task appears

# -- lists, searches and tasks -------------------------------------------------------------------
SELECTED_REGISTRATIONS_MAX: Final = 200  # registrations that a request names
SEARCH_TEXT_MAX_CHARS: Final = 200
SEARCHED_EVENTS_MAX: Final = 8
SEARCH_WAIT_S: Final = 1.0  # how long a search waits for an event to be indexed
SEARCH_CACHED_ROWS_MAX: Final = 250_000  # in a process's cache of search texts, and in its search index
SUMMARY_DECRYPTED_MAX: Final = 500  # registrations that a summary waits for, for tags and suspicious orders
EVENTS_READ_AT_ONCE: Final = 50  # before other tasks run
RECENT_EVENTS: Final = 100  # past events on a menu's page, and whose typed codes the door recognizes
TASK_CASES_MAX: Final = 500  # case ids stored per task
TASK_WATCHED_MS: Final = RESCHEDULE_AFTER_END_MS + DAY_MS  # how long the task list reads an ended event
TASK_PAUSE_MAX_MS: Final = 300_000
ORDER_MAILS_AT_ONCE: Final = 5  # mails to a member about new orders, before summaries begin
ORDER_MAIL_GAP_MS: Final = 900_000  # between those summaries

# -- imports and spreadsheets --------------------------------------------------------------------
IMPORT_MAX_BYTES: Final = 64 * 1024 * 1024
IMPORT_MAX_ROWS: Final = 100_000
IMPORT_IN_FLIGHT: Final = 256  # commands of an import that await their decision at once
IMPORT_STATUSES_MAX: Final = 40  # distinct values that the organizer can map
IMPORT_GUESS_ROWS: Final = 200  # rows sampled to detect a column's meaning
IMPORT_TICKET_NAMES_MAX: Final = 100  # distinct values that the organizer can map
IMPORT_TICKET_NAME_MAX_CHARS: Final = 200
SPREADSHEET_MEMORY_MAX_BYTES: Final = 512 * 1024 * 1024
SPREADSHEET_UNPACKED_MAX_BYTES: Final = 256 * 1024 * 1024
SPREADSHEET_READ_CPU_S: Final = 30
SPREADSHEET_READ_TOTAL_S: Final = 120.0
SPREADSHEET_READ_FILE_MAX_BYTES: Final = 128 * 1024 * 1024
SPREADSHEET_COLUMNS_MAX: Final = 500
SPREADSHEET_CELL_MAX_CHARS: Final = 32_767  # as Excel has it
SPREADSHEET_HEADER_ROWS_MAX: Final = 30  # the column names are searched in these rows

# -- badges, lists and tickets as PDF ------------------------------------------------------------
PRINTED_ANSWERS_MAX: Final = 5
"""The columns with answers that fit on a printed list."""
PRINTED_MAX: Final = 100_000  # badges, or people on a list
TICKET_FILES_AT_ONCE: Final = 20  # concurrent downloads of ticket PDFs
LABELS_SKIPPED_MAX: Final = 100  # labels left blank at the start of a sheet
CERTIFICATE_MAX_CHARS: Final = 2_000

# -- public pages --------------------------------------------------------------------------------
FEW_TICKETS_LEFT: Final = 20
"""The event page shows the number of remaining tickets once it is at most this number."""
LISTED_PAST_DAYS: Final = 90  # how long the calendar keeps events that are over
PAGE_SHARED_S: Final = 3
"""How long proxies may keep a public page. An organizer behind one sees a change this much later."""
STALE_AFTER_WAIT_S: Final = 1.0
"""How long a public page waits for the database before it uses the last known values."""
EVENT_PAGE_FRESH_S: Final = 10.0
"""After how long the page of an unchanged event is rendered again, for its deadlines."""
SERIES_PAGE_FRESH_S: Final = 1.0
CHECKOUT_VIEW_FRESH_S: Final = 1.0
"""The maximum age of the free-seat counts shown in the second checkout step."""
EVENT_READS_PER_S: Final = 100
"""The visits to event pages for which a process reads the database. Further visits use the cache."""
EVENT_LIST_FRESH_S: Final = 5.0
EVENT_LIST_WITHOUT_SEARCH_MAX: Final = 8  # a longer public list has a search
PAGES_CACHED: Final = 200
EVENTS_PRELOADED_MAX: Final = 500  # the open events that end first

# -- branding, images and websites ---------------------------------------------------------------
BRANDING_FRESH_S: Final = 1.0  # how long other processes may show the previous branding
BRANDINGS_CACHED: Final = 1_000
LEGAL_TEXT_MAX_CHARS: Final = 50_000  # one of this length fits a request
IMAGE_MAX_BYTES: Final = 64 * 1024 * 1024
IMAGE_MAX_PIXELS: Final = 210_000_000
IMAGE_COSTLY_MAX_PIXELS: Final = 65_000_000  # WebP and AVIF, whose decoders keep four copies
IMAGE_MEMORY_MAX_BYTES: Final = 1_280 * 1024 * 1024
IMAGE_CPU_S: Final = 30
IMAGE_TOTAL_S: Final = 55.0  # proxies usually wait for a minute
LOGO_MAX_WIDTH: Final = 640  # about twice what pages and mails show, for sharp screens
LOGO_MAX_HEIGHT: Final = 200
PICTURE_MAX_PIXELS: Final = 1_200  # each side: what messengers show, and the page on a sharp phone
PICTURE_MAX_BYTES: Final = 1024 * 1024
LOGOS_PER_ORGANIZER_MAX: Final = 30
IMAGE_FRESH_MS: Final = DAY_MS  # how long an upload is kept although nothing uses it
FRESH_IMAGES_MAX: Final = 600  # unused uploads of an organizer: more than all the cards of an event
CARD_SECTIONS_MAX: Final = 10
CARDS_PER_SECTION_MAX: Final = 50
PRESENTATION_TEXT_MAX_CHARS: Final = 2_000
PRESENTATION_MAX_BYTES: Final = 256 * 1024  # of a request, with all translations
SHORT_ADDRESS_MAX_CHARS: Final = 40
ALIASES_MAX: Final = 10  # of an organizer, including the earlier ones
SHORT_ADDRESSES_PER_EVENT_MAX: Final = 20
SITES_MAX: Final = 20  # websites of an organizer
SITE_MAX_CHARS: Final = 200
UNLISTED_MAX: Final = 1_000

# -- members, sign-in and API keys ---------------------------------------------------------------
SIGN_IN_LINK_S: Final = 15 * 60
INVITATION_S: Final = 7 * 24 * 3_600
SIGN_INS_KEPT_S: Final = 30 * 24 * 3_600  # longer than any link works
SIGN_IN_WINDOW_S: Final = 15 * 60
SIGN_INS_PER_ADDRESS: Final = 5  # sign-in mails per window
SIGN_INS_PER_NETWORK: Final = 200  # higher, since a company may share one network
PASSKEYS_PER_MEMBER_MAX: Final = 20
PASSKEY_ANSWER_S: Final = 5 * 60
SESSIONS_PER_MEMBER_MAX: Final = 50
MEMBERS_PER_ORGANIZER_MAX: Final = 500
EVENTS_PER_MEMBER_MAX: Final = 100
ORGANIZERS_SCANNED_MAX: Final = 100_000  # by background tasks, commands and the start page
API_KEYS_PER_ORGANIZER_MAX: Final = 100
NAME_EXPIRY_MONTHS_MAX: Final = 120
NAME_EXPIRY_NOTICE_DAYS: Final = 14  # between the task that announces a batch of people and their erasure
AUDIT_LOG_DAYS: Final = 365

# -- messages of organizers ----------------------------------------------------------------------
MESSAGE_MAX_CHARS: Final = 20_000  # less than a template's, which has room for the footer
MESSAGE_LANGUAGES_MAX: Final = 16
MESSAGES_PER_EVENT_MAX: Final = 200  # and as many news for an organization
MESSAGE_RECIPIENTS_KEPT_DAYS: Final = 30  # so that a message to several dates reaches nobody twice
PINNED_MESSAGE_DAYS: Final = 90  # after the event's end, or after sending if that is later
MESSAGES_CACHED: Final = 16
MESSAGE_PORTION_MIN: Final = 20  # people to whom a message goes at once; more while mails leave quickly
MESSAGE_PORTION_MAX: Final = 500
MESSAGE_AHEAD_H: Final = 90 * 24
EARLIER_EVENTS_MAX: Final = 10
NEWS_EVENTS_MAX: Final = 30  # that one news presents
NEWS_LISTS_MAX: Final = 20  # membership lists that one news goes to
PAST_ATTENDEES_BATCH_SIZE: Final = 50

# -- mail templates ------------------------------------------------------------------------------
TEMPLATE_MAX_CHARS: Final = 24_000
TEMPLATE_SUBJECT_MAX_CHARS: Final = 500
TEMPLATE_LOOP_MAX: Final = 1_000
TEMPLATE_STEPS_MAX: Final = 20_000
TEMPLATE_OUTPUT_MAX_CHARS: Final = 200_000
TEMPLATE_DEPTH_MAX: Final = 25
TEMPLATES_PER_ORGANIZER_MAX: Final = 500

# -- mails about orders --------------------------------------------------------------------------
REMINDERS_MAX: Final = 5
REMINDER_MAX_H: Final = 90 * 24
REMINDERS_DEFAULT_H: Final = (24,)
PAYMENT_REQUEST_DELAY_MS: Final = 300_000  # buyers who pay online within this time get no request
PAYMENT_REQUEST_HOLD_PARTS: Final = 3  # the delay is at most the hold's length divided by this number
# An order's later mails wait for an earlier mail that is due within MAIL_ORDER_WAIT_MS, unless that mail has
# been claimed MAIL_ORDER_CLAIMS_MAX times. `notification_claims.sql` repeats both numbers.
MAIL_ORDER_WAIT_MS: Final = 900_000
MAIL_ORDER_CLAIMS_MAX: Final = 120
MAIL_INVITATIONS_MAX: Final = 10  # calendar files in one mail; more entries share one file
UNSENT_BOOKING_MAILS_MS: Final = 90 * DAY_MS  # older ones are not sent when mail begins to work

# -- mails that visitors cause -------------------------------------------------------------------
MAIL_LIMIT_WINDOW_MS: Final = DAY_MS  # the window for the per-mailbox limits on visitor-triggered mail
MAILS_PER_MAILBOX_MAX: Final = 5  # mails of each kind, and registrations for one event
TICKET_MAILS_PER_MAILBOX_MAX: Final = 20  # registrations and transferred tickets in total
OFFER_MAILS_PER_MAILBOX_MAX: Final = 40  # waitlist offers for combined orders: enough for a school class
COMBINED_MAIL_DAYS: Final = 30  # how long the link in a combined mail works, and a lifted limit stays so
MAILBOXES_REMEMBERED_MAX: Final = 20_000  # mailboxes whose first ticket mail is counted only in memory
ADDRESS_CHANGE_INTERVAL_S: Final = 60  # interval between requests to change a registration's address
ADDRESS_CHANGE_BURST: Final = 5  # the burst size for that rate
ADDRESS_LINK_H: Final = 24  # how long the link that confirms a new address works
MY_TICKETS_INTERVAL_S: Final = 20  # interval between "my tickets" requests from one network
MY_TICKETS_BURST: Final = 30  # the burst size for that rate
MY_TICKETS_KEPT_MS: Final = 30 * DAY_MS  # after an event, its registrations are still found for so long
MY_TICKETS_LINKS_MAX: Final = 50  # links in one mail
TICKET_RESEND_INTERVAL_S: Final = 600  # an address gets its tickets of an event at most once in this time
TICKET_RESEND_ORDERS_MAX: Final = 20  # registrations of an address in an event whose tickets are sent again
TICKET_REQUEST_INTERVAL_S: Final = 2  # interval between ticket requests from one network for an event
TICKET_REQUEST_BURST: Final = 300  # the burst size for that rate
REQUESTED_MAIL_NETWORK_INTERVAL_S: Final = 5  # between forms that mail a link, by network and organizer
REQUESTED_MAIL_NETWORK_BURST: Final = 200  # a campus has one network
REQUESTED_MAIL_ORGANIZER_INTERVAL_S: Final = 1  # between such mails in one organizer's name
REQUESTED_MAIL_ORGANIZER_BURST: Final = 5_000
MEMBER_CODE_INTERVAL_S: Final = 60  # between attempts to enter a member's code, by address
MEMBER_CODE_BURST: Final = 10
MEMBER_REMEMBERED_DAYS: Final = 180  # how long a device remembers a member's proven address

# -- mail accounts and bounces -------------------------------------------------------------------
MAIL_ATTEMPTS_MAX: Final = 8
MAIL_RETRY_S: Final = (0.0, 5.0, 30.0, 120.0, 600.0, 3_600.0, 14_400.0, 43_200.0)
MAIL_RETRY_AFTER_MAX_S: Final = 4 * 3_600.0
MAIL_CONNECTIONS_MAX: Final = 8
MAIL_ACCOUNT_CONNECTIONS: Final = 3  # mailbox providers allow only a few
MAIL_ACCOUNT_CHECK_S: Final = 10
MAIL_ACCOUNT_FIELD_MAX_CHARS: Final = 253
MAIL_BUDGET_MAX: Final = 10_000_000
MAIL_BUDGET_MARGIN_MS: Final = 5_000  # a mail reaches its provider a little after it was counted
MAIL_URGENT_RESERVE_MAX: Final = 5  # tickets leave so many of a day's mails for sign-in links and tasks
IMAP_SESSION_S: Final = 20.0
IMAP_HISTORY_DAYS: Final = 7
REPORT_MAX_BYTES: Final = 1024 * 1024
REPORT_TEXT_MAX_CHARS: Final = 4_000  # of a refusal or a failure notice, which are searched for its cause
SUPPRESSION_DETAIL_MAX_CHARS: Final = 200

# -- webhooks ------------------------------------------------------------------------------------
WEBHOOK_URL_MAX_CHARS: Final = 2_048
WEBHOOK_SECRETS_MAX: Final = 4
WEBHOOK_OVERLAP_S: Final = 24 * 3_600
WEBHOOK_OVERLAP_MAX_S: Final = 30 * 24 * 3_600
ENDPOINTS_PER_ORGANIZER_MAX: Final = 50
WEBHOOK_RETRY_S: Final = (  # Standard Webhooks, the schedule of its specification
    *(0.0, 5.0, 300.0, 1_800.0, 7_200.0, 18_000.0, 36_000.0, 50_400.0, 72_000.0, 86_400.0),
)
WEBHOOK_ATTEMPTS_MAX: Final = 10
WEBHOOK_RETRY_AFTER_MAX_S: Final = 24 * 3_600.0
WEBHOOKS_IN_FLIGHT_MAX: Final = 1_024
WEBHOOKS_CLAIM_MAX: Final = 256
WEBHOOKS_PER_ENDPOINT: Final = 8
WEBHOOKS_PER_ENDPOINT_MAX: Final = 128
WEBHOOKS_PER_SLOW_ENDPOINT: Final = 4
WEBHOOK_EXCERPT_BYTES: Final = 1024
WEBHOOK_LOOKUP_S: Final = 3.0
ENDPOINT_GIVE_UP_S: Final = 5 * 24 * 3_600.0

# -- sending mails and webhooks ------------------------------------------------------------------
NOTICE_BATCH_MAX: Final = 500
NOTICE_CLAIM_MAX: Final = 64
NOTICE_LEASE_S: Final = 60.0
SEND_TIMEOUT_S: Final = 30.0
FAN_OUT_JOBS: Final = 16  # jobs that notify a whole event, read at once
NOTICE_CHUNK: Final = 4  # claimed notices that the dispatcher handles together
NOTICE_IN_FLIGHT_MAX: Final = 2 * NOTICE_CLAIM_MAX
NOTICE_CLOCK_ANSWER_S: Final = 2.0  # a slower answer makes the store's clock too inexact
FACTS_POLL_S: Final = 5.0
# While at least RUSH_OPEN_REQUESTS requests are open, mails wait for up to RUSH_DELAY_S on one machine, and
# each step of a job for up to RUSH_YIELD_MAX_S.
RUSH_OPEN_REQUESTS: Final = 8
RUSH_DELAY_S: Final = 30.0
RUSH_YIELD_MAX_S: Final = 10.0
RUSH_CALM_S: Final = 0.2  # a shorter lull does not end a rush, because requests complete in batches
NOTICE_RECENT_MAX: Final = 16_384  # about 2 KB each
NOTICE_HINTS_MAX: Final = 40 * NOTICE_BATCH_MAX  # published facts that the planner buffers
ATTEMPTS_KEPT_MAX: Final = 50
BREAKER_FAILURES: Final = 5
BREAKER_PAUSE_S: Final = 10.0
BREAKER_PAUSE_MAX_S: Final = 3_600.0
RELAY_PAUSE_MAX_S: Final = 60.0  # all mail waits for the relay, so it is tried more often
THROTTLED_MAX_S: Final = 3_600.0
ACTION_PAGE: Final = 500  # notices that one step of an admin action handles
ACTION_IDS_MAX: Final = 1_000

# -- outgoing requests ---------------------------------------------------------------------------
NOWHERE: Final = ("nowhere",)  # a list of allowed networks that refuses even public addresses
OUTBOUND_TIMEOUT_S: Final = 15.0
OUTBOUND_CONNECT_S: Final = 5.0
OUTBOUND_SILENCE_S: Final = 20.0  # of providers, wallets and sign-in, while connecting or responding
OUTBOUND_HEADER_MAX_BYTES: Final = 16 * 1024  # of each header of a response

# -- background jobs -----------------------------------------------------------------------------
JOB_LEASE_S: Final = 20.0
JOB_RENEW_S: Final = 5.0  # also how long a step goes on after somebody stopped the job
JOB_KEPT_DAYS: Final = 30
JOB_PREVIEW_DAYS: Final = 1
JOB_PREVIEW_WAIT_S: Final = 2.0
JOB_CHUNK: Final = 250
JOB_REPORT_ROWS: Final = 1_000  # in one document
FILE_KEPT_DAYS: Final = 1
WORK_LEASE_S: Final = 30.0  # how long a process's claim on a due record lasts
WORK_AT_ONCE: Final = 20
RETRY_MIN_S: Final = 2.0
RETRY_OUTAGE_MAX_S: Final = 20.0  # so that work resumes soon after an outage
RETRY_MAX_S: Final = 300.0  # after other failures
STALLED_AFTER_S: Final = 120  # then organizers see work that is overdue or failing

# -- reports across events -----------------------------------------------------------------------
REPORT_YEARS_MAX: Final = 30
REPORT_ROWS_MAX: Final = 2_000  # events or ticket types; the smallest are added up in one more row
REPORT_REFERRALS_MAX: Final = 100  # likewise; anybody can invent a referral

# -- readers of facts ----------------------------------------------------------------------------
READER_RETRY_MAX_S: Final = 30.0
READER_PAGE_FACTS: Final = 200  # between two writes of the cursor
REACTION_LAG_MAX_S: Final = 120  # then operators are alerted; a healthy cursor lags by up to a minute
ORDER_ROWS_DELAY_S: Final = 2.0  # facts that arrive within this time share a transaction, unless a page waits
ORDER_ROWS_PAGE: Final = 64  # registrations that are read, and perhaps decrypted, without a pause
JOURNAL_PAGE_ROWS: Final = 500
AUDIT_PROBLEMS_SHOWN: Final = 10  # of each kind

# -- the log -------------------------------------------------------------------------------------
RECORD_MAX_BYTES: Final = 96 * 1024
COMMAND_TEXT_MAX_CHARS: Final = 500  # each id, hash and reference in a command; an event's texts have others
INDEXED_MAX_BYTES: Final = 2_704  # PostgreSQL refuses rows with more in an index
UNDECIDED_MAX: Final = 1_000_000  # commands that wait in one partition; further ones are refused
UNDECIDED_SHARE_ONE_EVENT: Final = 0.5  # the share of that backlog that one event's new orders may fill
UNDECIDED_SHARE_REGISTRATIONS: Final = 0.8  # new orders stop here, which leaves room for other commands
APPEND_BATCH_MAX: Final = 2_000
READ_BATCH_MAX: Final = 400
READ_BATCH_MAX_BYTES: Final = 4 * 1024 * 1024
READ_WAIT_S: Final = 1.0
PARTITIONS_MAX: Final = 4_096

# -- deciding ------------------------------------------------------------------------------------
BASE_RULES: Final = 16  # the previous release's rules; the history of older ones is sealed
NEWEST_RULES: Final = BASE_RULES + 1
PROMOTIONS_PER_DECISION: Final = 64
DRAWN_PER_DECISION: Final = 256
ENTRIES_PER_ERASURE: Final = DRAWN_PER_DECISION - 1  # erasing again withdraws more
FACTS_PER_DECISION: Final = PROMOTIONS_PER_DECISION + DRAWN_PER_DECISION  # more than any other command has
SKIPPED_SHOWN: Final = 16
OVERTAKEN_COUNTED_MAX: Final = 1_000  # the waitlisted orders that the question before an admission reads
STAMP_AHEAD_MS: Final = 5_000  # how far a command can move log time beyond its sender's clock
CLOCK_MAX_MS: Final = 32_503_680_000_000  # the year 3000, so that later deadlines are still valid dates
TIME_BACK_MIN_MS: Final = 10_000  # log time is set back only if it is ahead by more than this
EVENTS_CACHED: Final = 1_000
LARGE_EVENT_TICKETS: Final = 2_000  # a partition's new owner loads such an event in the background
LARGE_EVENTS_PRELOADED: Final = 20  # per partition
DUE_PER_TICK: Final = 500
TICK_INTERVAL_S: Final = 0.5
RELAY_PAGE: Final = 1_000  # facts or erasures that the relay reads at once
RELAY_BUFFER_MAX: Final = 10_000
FEED_QUEUE_MAX_BATCHES: Final = 256
BACKOFF_MIN_S: Final = 0.05
BACKOFF_MAX_S: Final = 2.0
BACKOFF_OWNED_S: Final = 0.4  # the longest pause between retries for a partition that the process owns
STANDSTILL_S: Final = 30.0  # longer than `KEEP_GRANT_S`, so that another process could try
KEEP_GRANT_S: Final = 25.0  # longer than a failover of the ledger: Patroni takes 20 s to miss a node
DRAIN_MAX_S: Final = 30.0

# -- encryption keys -----------------------------------------------------------------------------
KEY_BLOCK: Final = 10_000  # keys that are reserved at a time
KEYS_RESERVED_LOW: Final = 20_000  # more keys are reserved when only this many are left
REFUSED_KEYS_DAYS: Final = 30

# -- restores and the replica --------------------------------------------------------------------
RESTORE_SKIPPED_TICKETS_MIN: Final = 10_000
RESTORE_SKIPPED_TICKETS_PER_S: Final = 5  # ticket numbers skipped per second of the event's age
RESTORE_SKIPPED_TICKETS_MAX: Final = 900_000_000  # forms and wallets take nine digits
RESTORE_SKIPPED_KEYS: Final = 2**30  # at least
RESTORE_UNDECIDED_LISTED: Final = 100  # commands that a restore lists because newer rules decided them
RESTORE_HOLDER_FLOOR_MIN: Final = 1_000  # replays depend on this limit and the next
RESTORE_HOLDER_FLOOR_MAX: Final = 900_000_000  # wallets take nine digits
REPLICA_SYNC_S: Final = 1.0
REPLICA_LEDGER_SYNC_S: Final = 10.0
REPLICA_EXPIRY_S: Final = 12 * 3_600.0
REPLICA_REQUEST_S: Final = 120.0
REPLICA_UPLOAD_S: Final = 1_800
REPLICA_COMPACTION_S: Final = 30.0  # the precision of a restore to an earlier time
REPLICA_SNAPSHOT_S: Final = 86_400.0
REPLICA_FIRST_TRIAL_S: Final = 600.0
REPLICA_TRIAL_S: Final = 86_400.0  # a trial restore downloads every file
REPLICA_TRIAL_RETRY_S: Final = 3_600.0
REPLICA_RETENTION_S: Final = 7 * 86_400.0
REPLICA_RETENTION_MAX_S: Final = 28 * 86_400.0

# -- problems, metrics and traces ----------------------------------------------------------------
START_FREE_BYTES: Final = 1024 * 1024  # the free space that the server needs to start
DISK_FREE_LOW_BYTES: Final = 2**30
BACKUP_OLD_S: Final = 2 * 86_400.0
WAL_ARCHIVE_BEHIND_S: Final = 300.0
WAL_DROP_REPORTED_S: Final = 300.0  # long enough for an alert, even if a new backup follows at once
DISK_REPORT_TTL_S: Final = 300
STANDBY_LAG_MAX_BYTES: Final = 64 * 2**20  # each switch of WAL segments skips up to 16 MiB
CERTIFICATE_MARGIN_S: Final = 21 * 86_400.0
PROBE_TIMEOUT_S: Final = 5.0
REPLICA_BEHIND_S: Final = 60.0
PROBLEM_CHECK_INTERVAL_S: Final = 30.0
CHECKOUT_OVERDUE_MS: Final = 10_000
MAIL_OVERDUE_MS: Final = 30 * 60_000
ALERT_INTERVAL_S: Final = 30.0
ALERT_ROUNDS: Final = 5  # a problem begins or ends after so many rounds in a row
CLOCK_CHECK_S: Final = 5.0
CLOCK_RETRY_S: Final = 60.0
CLOCK_JUMP_REPORTED_S: Final = 3_600.0
LAG_POLL_S: Final = 1.0
HOT_EVENTS_MAX: Final = 1_000
HOT_EVENTS_SHOWN: Final = 20
SPANS_QUEUE_MAX: Final = 20_000
SPANS_EXPORT_MAX: Final = 512
MONITORED_ITEMS_MAX: Final = 500  # failed refunds and refused webhooks that are read, each
PROVIDER_FAILING_AFTER: Final = 3  # failed requests in a row
PROVIDER_FAILING_S: Final = 120.0  # how long a provider counts as failing after the last failure

# -- predicting an on-sale -----------------------------------------------------------------------
PLAN_PEOPLE_MAX: Final = 10_000_000
PLAN_EVENTS_MAX: Final = 10_000
PLAN_CORES_MAX: Final = 10_000
PLAN_COUNT_MAX: Final = 1_000  # questions, and tickets of an order
PLAN_DURATION_MAX_S: Final = 86_400
PLAN_SLOW_S: Final = 300  # the longest acceptable wait, up to ticket and mail
PLAN_PATIENCE_S: Final = 900  # a buyer who waits longer counts as served too late
PLAN_PEOPLE_DEFAULT: Final = 10_000

# -- the cluster ---------------------------------------------------------------------------------
SETTINGS_HISTORY_MAX: Final = 100
EARLY_FAILOVER_NODES: Final = 3  # with more, one follower would not cut the old primary off
EARLY_FAILOVER_SILENCE_S: Final = 2.0
EARLY_FAILOVER_SILENCE_MIN_S: Final = 1.5  # Patroni needs a second to publish a planned restart
EARLY_FAILOVER_SILENCE_MAX_S: Final = 15.0
EARLY_FAILOVER_COOLDOWN_S: Final = 600.0
EARLY_FAILOVER_SUSPENDED_MAX_S: Final = 1_800.0  # until it is reported as a problem
WATCHER_READ_INTERVAL_S: Final = 1.0
FENCE_WAIT_S: Final = 8.0  # a refused candidate can prolong an outage by this time
FENCE_HOOK_TIMEOUT_S: Final = 15
FENCE_CHECK_INTERVAL_S: Final = 5.0
FENCE_CONFIRMED_S: Final = 40  # checks fail for as long as Patroni lists a lost node
FENCE_REPORT_TTL_S: Final = 300  # long enough for an alert


def check_relations() -> None:
    """Assert the relations between limits that the code relies on."""
    assert BODY_MAX_BYTES < RECORD_MAX_BYTES, "an encrypted body must fit one record of the log"
    assert RECORD_MAX_BYTES < READ_BATCH_MAX_BYTES, "one record must fit one read"
    assert 4 * (COMMAND_TEXT_MAX_CHARS + SLUG_MAX_CHARS) < INDEXED_MAX_BYTES, (
        "a command's texts can be indexed"
    )
    assert EXTERNAL_REF_MAX_CHARS < COMMAND_TEXT_MAX_CHARS, "a valid request makes a valid command"
    assert SPREADSHEET_READ_FILE_MAX_BYTES < SPREADSHEET_MEMORY_MAX_BYTES, "what is read fits into memory"
    assert SPREADSHEET_READ_CPU_S < SPREADSHEET_READ_TOTAL_S, "a busy task is ended by its CPU time"
    assert SPREADSHEET_CELL_MAX_CHARS < BODY_MAX_BYTES, "a cell fits a request"
    assert max(5 * IMAGE_MAX_PIXELS, 16 * IMAGE_COSTLY_MAX_PIXELS) < IMAGE_MEMORY_MAX_BYTES, "an image fits"
    assert IMAGE_CPU_S < IMAGE_TOTAL_S, "a busy task is ended by its CPU time"
    assert SEND_TIMEOUT_S < NOTICE_LEASE_S, "a lease must outlive the attempt it covers"
    assert 2 * NOTICE_CLOCK_ANSWER_S < NOTICE_LEASE_S / 10, "an attempt ends before others see its lease end"
    assert OUTBOUND_CONNECT_S < OUTBOUND_TIMEOUT_S < NOTICE_LEASE_S, "a lease must outlive its request"
    assert len(MAIL_RETRY_S) == MAIL_ATTEMPTS_MAX, "one delay per attempt"
    assert len(WEBHOOK_RETRY_S) == WEBHOOK_ATTEMPTS_MAX, "one delay per attempt"
    assert WEBHOOK_ATTEMPTS_MAX < ATTEMPTS_KEPT_MAX, "every attempt of a schedule can be seen"
    assert WEBHOOKS_PER_SLOW_ENDPOINT <= WEBHOOKS_PER_ENDPOINT <= WEBHOOKS_PER_ENDPOINT_MAX
    assert WEBHOOKS_PER_ENDPOINT_MAX <= WEBHOOKS_CLAIM_MAX <= WEBHOOKS_IN_FLIGHT_MAX
    assert NOTICE_CHUNK <= NOTICE_CLAIM_MAX <= NOTICE_IN_FLIGHT_MAX
    assert KEY_BLOCK <= KEYS_RESERVED_LOW, "a block must not exceed the reserve it refills"
    # A line has a 64-digit id, a space, a line break and 4 characters per pool. UTF-16 doubles the size.
    assert 2 * (66 + 4 * POOLS_MAX) * DRAW_ENTRIES_MAX < DRAW_LIST_MAX_BYTES, "every list can be verified"
    assert WATCHER_READ_INTERVAL_S < EARLY_FAILOVER_SILENCE_MIN_S, "a watcher wakes before a loss is due"
    assert FENCE_WAIT_S < FENCE_HOOK_TIMEOUT_S, "the hook waits for the fence's answer"
    assert FENCE_CHECK_INTERVAL_S + EARLY_FAILOVER_SILENCE_MAX_S < FENCE_CONFIRMED_S, (
        "it outlasts the silence"
    )
    assert WAIT_DEFAULT_S <= WAIT_MAX_S
    assert JOB_RENEW_S + RUSH_YIELD_MAX_S < JOB_LEASE_S, "a job is renewed before its lease ends"
    assert UNDECIDED_SHARE_ONE_EVENT < UNDECIDED_SHARE_REGISTRATIONS < 1.0
    assert PAGE_DEFAULT_ROWS <= PAGE_MAX_ROWS
    assert SPANS_EXPORT_MAX <= SPANS_QUEUE_MAX
    assert HOT_EVENTS_SHOWN <= HOT_EVENTS_MAX // 2, "eviction must keep the shown events"
    assert HELD_REQUESTS_MAX <= UNDECIDED_MAX
    assert KEEP_GRANT_S < STANDSTILL_S, "a failover of the ledger is no standstill"
    assert 2 * TEMPLATE_MAX_CHARS + TEMPLATE_SUBJECT_MAX_CHARS < BODY_MAX_BYTES, "a template fits a request"
    assert MESSAGE_MAX_CHARS + 500 <= TEMPLATE_MAX_CHARS, "the footer fits"
    assert MESSAGE_PORTION_MAX <= ACTION_IDS_MAX, "a portion fits an admin action"
    assert SIGN_IN_LINK_S < INVITATION_S < SIGN_INS_KEPT_S, "only expired links are deleted"
    assert len(REMINDERS_DEFAULT_H) <= REMINDERS_MAX
    assert all(1 <= hours <= REMINDER_MAX_H for hours in REMINDERS_DEFAULT_H)


check_relations()
