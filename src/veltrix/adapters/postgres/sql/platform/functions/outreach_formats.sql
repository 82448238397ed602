-- The format of an endpoint's webhooks.

ALTER TABLE outreach.endpoints ADD COLUMN IF NOT EXISTS format text NOT NULL DEFAULT 'cloudevents';
