"""Tests the text and the tokenizer of the benchmark with a GPT."""

import array
import pathlib
import random
import sys
import tempfile
import unittest

sys.path.append(str(pathlib.Path(__file__).parents[1] / "bench"))
import gpt_text

SOURCE = pathlib.Path(random.__file__).read_bytes()


def decoded(tokenizer, tokens):
    return b"".join(tokenizer.pieces[each] for each in array.array("h", tokens))


class Test(unittest.TestCase):
    def test_any_bytes_can_be_restored_from_their_tokens(self):
        tokenizer, generator = gpt_text.Tokenizer([SOURCE], 1000), random.Random(1)
        self.assertEqual(len(tokenizer.pieces), 1000)
        for _ in range(200):
            at = generator.randrange(len(SOURCE))
            text = SOURCE[at:at + 200] + generator.randbytes(generator.randrange(50))
            self.assertEqual(decoded(tokenizer, tokenizer.encode([text])), text)

    def test_a_token_has_several_characters_of_source(self):
        self.assertLess(len(gpt_text.Tokenizer([SOURCE], 2000).encode([SOURCE])) / 2, len(SOURCE) / 3)

    def test_a_held_out_file_is_not_trained_on_even_if_it_has_a_copy(self):
        with tempfile.TemporaryDirectory() as name:
            for number in range(100):
                pathlib.Path(name, f"{number}.py").write_bytes(600 * bytes([128 + number // 2]))
            train, held_out = (set(array.array("h", each)) for each in gpt_text.tokens(pathlib.Path(name), 10**6, 256))
        self.assertEqual((len(train), len(held_out), train & held_out), (48, 2, set()))


if __name__ == "__main__":
    unittest.main()
