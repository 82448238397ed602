"""Reads and writes CSV files and workbooks.

Callers read untrusted files in a separate process, and `xlsx_export` writes workbooks in one; see
`ports/isolation.py`.
"""
