"""Calculations with money: refunds, fees, payers, invoices and payment references."""
