-- `notification.due` now reads a lane. No release calls it directly.
DROP FUNCTION IF EXISTS notification.due(text, bigint, integer);
