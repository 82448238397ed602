"""The journal, an append-only record of all charges and movements of money: its writer and its API."""
