-- What mail accounts have used of their budgets, as JSON. `version` is for optimistic locking.

CREATE TABLE IF NOT EXISTS notification.mail_usage (
    target text COLLATE "C" PRIMARY KEY,
    usage text NOT NULL,
    version bigint NOT NULL
) WITH (fillfactor = 50);

GRANT SELECT ON notification.mail_usage TO veltrix_registration, veltrix_notification, veltrix_audit;
GRANT INSERT, UPDATE ON notification.mail_usage TO veltrix_notification;
