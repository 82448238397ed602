"""The three services, which never import each other.

`registration` serves the API and the pages, and appends commands to the log. `processing` decides the
commands in order. `notification` sends mails and webhooks about the resulting facts.
"""
