"""Pages for payments, refunds, invoices, bank statements and the payment provider account."""
