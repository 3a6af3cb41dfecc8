"""What the benchmarks give to examples/pytorch/finetune.py. The text is what Python's help() says."""

import pydoc_data.topics

MODEL = "distilbert/distilgpt2"
BATCH = 8  # of each worker
BLOCK = 16  # tokens in a sample
BATCHES = 158  # in an epoch, about
_TOKENS_PER_CHARACTER = 9 / 10 / 3.5  # a tenth is held out


def text(tokens: int) -> str:
    """With about so many tokens to train on."""
    return "\n".join(pydoc_data.topics.topics.values())[:int(tokens / _TOKENS_PER_CHARACTER)]
