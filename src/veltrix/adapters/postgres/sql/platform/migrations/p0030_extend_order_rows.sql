-- `day` and `outline` are as of the fact `outline_seq`, because processes of 1.2.0 do not write them. Writers lock
-- this table before `order_rows`, and so does this migration.
ALTER TABLE registration.order_events
    ADD COLUMN IF NOT EXISTS day text COLLATE "C",
    ADD COLUMN IF NOT EXISTS outline bytea,
    ADD COLUMN IF NOT EXISTS outline_seq bigint NOT NULL DEFAULT 0;

-- Processes of 1.2.0 replace a row as a whole, so their rows get the default format, and are refilled later.
ALTER TABLE registration.order_rows
    ADD COLUMN IF NOT EXISTS format integer NOT NULL DEFAULT 1,
    ADD COLUMN IF NOT EXISTS organizer text COLLATE "C",
    ADD COLUMN IF NOT EXISTS sold_day text COLLATE "C",
    ADD COLUMN IF NOT EXISTS referral text COLLATE "C",
    ADD COLUMN IF NOT EXISTS sale_figures bytea;
