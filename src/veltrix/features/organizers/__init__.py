"""The back office: API keys, branding, images, short links, the audit log, bulk actions and privacy."""
