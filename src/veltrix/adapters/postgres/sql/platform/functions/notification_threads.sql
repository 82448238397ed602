-- `thread` joins the mails of an order that has several registrations. It is added here and not by a migration,
-- because release 0.7.0 refuses to prepare a database whose step it does not know.

ALTER TABLE notification.notices ADD COLUMN IF NOT EXISTS thread text COLLATE "C" NOT NULL DEFAULT '';
CREATE INDEX IF NOT EXISTS notices_of_thread ON notification.notices (thread) WHERE thread <> '';

-- Likewise: mails that were only written to files.
CREATE INDEX IF NOT EXISTS notices_unsent ON notification.notices (organizer, place)
    WHERE detail = 'not sent: only written to a file';
