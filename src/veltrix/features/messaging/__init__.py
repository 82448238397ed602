"""The API for mails and webhooks: messages, templates, bounces, endpoints. `notification` delivers them."""
