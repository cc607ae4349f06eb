"""The exception for a failed check."""


class Red(Exception):
    """Ends a run at once."""
