-- `thread` joins the mails of an order that has several registrations.

ALTER TABLE notification.notices ADD COLUMN IF NOT EXISTS thread text COLLATE "C" NOT NULL DEFAULT '';
CREATE INDEX IF NOT EXISTS notices_of_thread ON notification.notices (thread) WHERE thread <> '';

-- Mails that were only written to files.
CREATE INDEX IF NOT EXISTS notices_unsent ON notification.notices (organizer, place)
    WHERE detail = 'not sent: only written to a file';
