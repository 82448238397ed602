"""Clients that update the tickets saved in Apple Wallet and Google Wallet."""
