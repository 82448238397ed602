"""Tickets for Apple Wallet and Google Wallet: signed files and signed links."""
