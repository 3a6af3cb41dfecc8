"""The group of one rank without a sidecar, for tests of the package's parts."""

from grapevine._sidecar.protocol import Memory
from grapevine._sidecar.ranks import Ranks


class Single:
    ranks = Ranks()
    share = staticmethod(Memory.make)

    def agree(self, value):
        return value

    def meet(self, ready=True):
        return ready
