"""The errors that the package's calls raise."""


class Error(RuntimeError):
    """Gossip cannot continue. Losing a peer or the operator never raises this."""


class Refused(Error):
    """The job rejects this member, because it has another model, data set or number of epochs."""


class Unsupported(Error):
    """A model or an argument that cannot be trained by gossip. The message says what to do instead."""
