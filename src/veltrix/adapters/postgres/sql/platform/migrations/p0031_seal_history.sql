-- No process of step p0030 calls these functions. A database has only those that its releases created.
DROP FUNCTION IF EXISTS
    notification.claim, outreach.add_secret, outreach.changed, outreach.drop_template, outreach.end_secret,
    outreach.forget_payloads, outreach.give, outreach.put_endpoint, outreach.remove_endpoint,
    outreach.save_template;
DROP FUNCTION outreach.count_orders CASCADE;  -- with its trigger
DELETE FROM migrations.functions WHERE file = 'outreach';
