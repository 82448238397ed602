"""Check-in: the pages that door staff ("helpers") use on their phones, and the organizer's pages to manage
them.
"""
