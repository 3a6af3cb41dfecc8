# labels: slow each_change two_cores
"""Tests a whole job whose workers hand over their model in parts."""

import json
import statistics
import unittest

from runs import RunTest


class Test(RunTest):
    def test_all_weights_are_averaged_and_the_final_model_has_each_step_once(self):
        report = self.run_script("in_parts.py", "--workers", "2", "--set", "exchange.encoding=Float32")
        workers = [json.loads(file.read_text()) for file in (self.folder / "trained").iterdir()]
        for each in workers:
            self.assertLess(statistics.median(each["parts"]), 0.5)
            self.assertEqual(each["unchanged"], 0)
        mean = statistics.mean(each["added"] for each in workers)
        self.assertAlmostEqual(report["metrics"]["least"], mean, delta=0.05)
        self.assertAlmostEqual(report["metrics"]["most"], mean, delta=0.05)
        self.assertEqual(report["metrics"]["not_zero"], 3001)


if __name__ == "__main__":
    unittest.main()
