"""What an organizer sets up beside its events: API keys, branding, legal texts, images, presentations,
websites, short links and drafts. Also its audit log, and its confirmations after a restore."""
