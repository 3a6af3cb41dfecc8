"""Real text that every machine with PyTorch has: the Python source of the installed packages, as tokens.

A token is one of the most frequent words, numbers, operators and indents, or else a byte. That needs no tokenizer's
library. Repeated files are dropped, and whole files are held out.
"""

import array
import collections
import pathlib
import random
import re
from collections.abc import Iterable, Iterator

PIECE = re.compile(rb" ?[A-Z]?[a-z]+| ?[A-Z]+| ?\d{1,2}| ?[^\sA-Za-z\d]{1,3}|\s+")
BYTES = 256  # the first tokens
LEAST_FILE, MOST_FILE = 500, 200_000  # bytes; longer files are mostly generated, and are cut
COUNTED_FILES = 800  # whose pieces make the vocabulary
HELD_OUT_EVERY = 25


def sources(folder: pathlib.Path, size: int) -> Iterator[bytes]:
    """Files of about `size` bytes in all, or all that there are. transformers' models are copies of each other."""
    files = sorted(each for each in folder.rglob("*.py") if "transformers/models/" not in str(each))
    random.Random(0).shuffle(files)
    seen = set()
    for file in files:
        text = file.read_bytes()[:MOST_FILE]
        if len(text) >= LEAST_FILE and text not in seen:
            seen.add(text)
            yield text
            if (size := size - len(text)) <= 0:
                return


class Tokenizer(dict[bytes, bytes]):
    """Maps a piece to its tokens, of 16 bits each."""

    def __init__(self, texts: Iterable[bytes], vocabulary: int) -> None:
        counts = collections.Counter(piece for text in texts for piece in PIECE.findall(text) if len(piece) > 1)
        self.pieces = [*(bytes([each]) for each in range(BYTES)),
                       *(piece for piece, _ in counts.most_common(vocabulary - BYTES))]
        super().__init__((piece, array.array("h", [token]).tobytes()) for token, piece in enumerate(self.pieces))

    def __missing__(self, piece: bytes) -> bytes:
        return array.array("h", list(piece)).tobytes()

    def encode(self, texts: Iterable[bytes]) -> bytes:
        return b"".join(b"".join(map(self.__getitem__, PIECE.findall(text))) for text in texts)


def tokens(folder: pathlib.Path, size: int, vocabulary: int) -> tuple[bytes, bytes]:
    """Those for training, and those that are held out."""
    train = list(sources(folder, size))
    held_out = train[::HELD_OUT_EVERY]
    del train[::HELD_OUT_EVERY]
    tokenizer = Tokenizer(train[:COUNTED_FILES], vocabulary)
    return tokenizer.encode(train), tokenizer.encode(held_out)
