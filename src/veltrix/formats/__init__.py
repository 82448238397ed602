"""How values are written and read: for storage (`encoding`), for people (`formatting`, `texts`, `manual`),
and for their phones (`wallets`).
"""
