"""Tickets on a page, as PDF and as wallet passes, and the pages that resend them by mail."""
