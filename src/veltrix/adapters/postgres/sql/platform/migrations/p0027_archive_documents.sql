-- A document is archived while this equals its version, so a change by any release brings the document back.
ALTER TABLE registration.documents ADD COLUMN IF NOT EXISTS archived_version bigint NOT NULL DEFAULT 0;
