"""Parses bank statements: CAMT, MT940, CSV and workbooks."""
