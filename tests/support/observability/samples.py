"""Reads values from a Prometheus metrics page, and provides sample statistics of a Kafka client."""

from prometheus_client.parser import text_string_to_metric_families as parse_text

from veltrix.ports.client_statistics import BrokerFigures, ClientFigures

BROKER = BrokerFigures(up=True, rtt_s=0.002, rtt_max_s=0.01, errors=1, timeouts=2, retries=3)
CLIENT = ClientFigures(
    queue_messages=7,
    queue_bytes=700,
    sent_messages=10,
    sent_bytes=1000,
    received_messages=20,
    received_bytes=2000,
    brokers={"1": BROKER},
)


def samples(metrics):
    """Return every sample of the page: (name, labels) → value."""
    page, _ = metrics.page()
    return {
        (sample.name, tuple(sorted(sample.labels.items()))): sample.value
        for family in parse_text(page.decode())
        for sample in family.samples
    }


def value(metrics, name, **labels):
    """Return the value of the sample with exactly this name and these labels."""
    return samples(metrics)[name, tuple(sorted(labels.items()))]


def total(metrics, name, **labels):
    """Return the sum of a metric's samples that have these labels. At least one must exist."""
    values = [
        number
        for (sample, own_labels), number in samples(metrics).items()
        if sample == name and set(labels.items()) <= set(own_labels)
    ]
    assert values, name
    return sum(values)
