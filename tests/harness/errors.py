"""The harness's error type."""


class LaunchError(RuntimeError):
    """Jars could not be fetched, a server did not start or stop, or one of Kafka's tools failed."""
