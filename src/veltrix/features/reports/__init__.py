"""Reports across an organization's events: the sales of any period, beside those of a year earlier."""
