"""The page behind a registration's secret link, and its actions: pay, edit, transfer a ticket, refund, get an
invoice."""
