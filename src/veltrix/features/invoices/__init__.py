"""Invoices, credit notes and receipts: content, PDF and XML, retention, and the monthly export."""
