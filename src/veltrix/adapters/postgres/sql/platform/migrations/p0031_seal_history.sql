-- No process of step p0030 calls these functions. A database has only those that its releases created.
DROP FUNCTION IF EXISTS
    notification.claim, outreach.add_secret, outreach.changed, outreach.drop_template, outreach.end_secret,
    outreach.forget_payloads, outreach.give, outreach.put_endpoint, outreach.remove_endpoint,
    outreach.save_template;
DROP FUNCTION outreach.count_orders CASCADE;  -- with its trigger
DELETE FROM migrations.functions WHERE file = 'outreach';

-- The end and the hash of the decisions and facts that older rules made (`ports/history.py`).
CREATE TABLE ledger.seals (
    partition integer PRIMARY KEY,
    base_rules integer NOT NULL,
    end_offset bigint NOT NULL,
    sha256 text NOT NULL
);
GRANT SELECT ON ledger.seals TO veltrix_registration, veltrix_processing, veltrix_notification, veltrix_audit;
GRANT INSERT, UPDATE ON ledger.seals TO veltrix_processing;
