"""Sends mail over SMTP (RFC 5321), with a pool of connections to one relay."""

from veltrix.adapters.smtp.accounts import AccountServers
from veltrix.adapters.smtp.channel import SmtpChannel
from veltrix.ports.notification.accounts import MailSecurity as Security

__all__ = ["AccountServers", "Security", "SmtpChannel"]
