-- Processes of 1.2.0 replace a row as a whole, so their rows get the default format, and are refilled later.
ALTER TABLE registration.order_rows ADD COLUMN IF NOT EXISTS format integer NOT NULL DEFAULT 1;
