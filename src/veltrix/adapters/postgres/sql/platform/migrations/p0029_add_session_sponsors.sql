-- The ids of the owners whose sign-in links led to a session, separated by spaces.
ALTER TABLE registration.sessions ADD COLUMN IF NOT EXISTS sponsors text NOT NULL DEFAULT '';
