"""Tickets on a page, as PDF and in wallets, and the pages that send them again."""
