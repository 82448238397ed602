"""Reads and writes CSV files and workbooks, and knows the columns of imports and exports.

Untrusted files are read in a separate process (`list_reader`), and workbooks are written in one
(`xlsx_writer`); see `ports/isolation.py`.
"""
