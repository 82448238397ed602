-- Notification settings of organizers and recipients, and admin actions. Registration writes them,
-- notification reads them.

CREATE SCHEMA outreach;

-- One row. `revision` rises with every change of settings, so that readers notice it cheaply. Nothing reads
-- `orders`, but `veltrix move` of step p0030 writes it.
CREATE TABLE outreach.revisions (
    one boolean PRIMARY KEY DEFAULT true CHECK (one),
    revision bigint NOT NULL DEFAULT 0,
    orders bigint NOT NULL DEFAULT 0
) WITH (fillfactor = 20);
INSERT INTO outreach.revisions DEFAULT VALUES;

-- Webhook endpoints.
CREATE TABLE outreach.endpoints (
    id text COLLATE "C" PRIMARY KEY,
    organizer text COLLATE "C" NOT NULL,
    url text NOT NULL,
    kinds text NOT NULL,
    ordered boolean NOT NULL,
    on_unknown text NOT NULL,
    description text NOT NULL,
    enabled boolean NOT NULL,
    created_ms bigint NOT NULL,
    changed_ms bigint NOT NULL,
    rate_per_s double precision NOT NULL
);
CREATE INDEX endpoints_of ON outreach.endpoints (organizer, id);

-- Signing secrets of endpoints, encrypted. `ends_ms`: until when an old one is still used after a rotation.
CREATE TABLE outreach.secrets (
    id text COLLATE "C" PRIMARY KEY,
    endpoint text COLLATE "C" NOT NULL REFERENCES outreach.endpoints ON DELETE CASCADE,
    scheme text NOT NULL,
    sealed bytea NOT NULL,
    created_ms bigint NOT NULL,
    ends_ms bigint
);
CREATE INDEX secrets_of ON outreach.secrets (endpoint);

-- Addresses that get no mail of a category.
CREATE TABLE outreach.suppressions (
    organizer text COLLATE "C" NOT NULL,
    address text COLLATE "C" NOT NULL,
    category text COLLATE "C" NOT NULL,
    reason text NOT NULL,
    created_ms bigint NOT NULL,
    detail text NOT NULL,
    PRIMARY KEY (organizer, address, category)
);

-- Organizers' own mail templates, with every version.
CREATE TABLE outreach.templates (
    organizer text COLLATE "C" NOT NULL,
    kind text COLLATE "C" NOT NULL,
    locale text COLLATE "C" NOT NULL,
    version integer NOT NULL,
    subject text NOT NULL,
    text text NOT NULL,
    html text NOT NULL,
    created_ms bigint NOT NULL,
    PRIMARY KEY (organizer, kind, locale, version)
);

-- Admin actions, in the order in which notification carries them out. `request` is an idempotency key.
CREATE TABLE outreach.orders (
    seq bigint PRIMARY KEY,
    kind text NOT NULL,
    organizer text COLLATE "C" NOT NULL,
    created_ms bigint NOT NULL,
    wanted text,
    target text NOT NULL,
    addresses text NOT NULL,
    payload bytea NOT NULL,
    given_by text NOT NULL,
    request text COLLATE "C" NOT NULL
);
CREATE UNIQUE INDEX orders_of_requests ON outreach.orders (request) WHERE request <> '';

GRANT USAGE ON SCHEMA outreach TO veltrix_registration, veltrix_notification;
GRANT SELECT ON ALL TABLES IN SCHEMA outreach TO veltrix_registration, veltrix_notification;
GRANT INSERT, UPDATE, DELETE
    ON outreach.endpoints, outreach.secrets, outreach.suppressions, outreach.templates
    TO veltrix_registration;
GRANT UPDATE ON outreach.revisions TO veltrix_registration;
GRANT INSERT, UPDATE (payload) ON outreach.orders TO veltrix_registration;
