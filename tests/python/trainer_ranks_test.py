# labels: slow frameworks two_cores
"""Tests whole jobs in which both frameworks shard a model or have several devices."""

import signal
import unittest

from lightning_test import LightningTest


class Test(LightningTest):
    def test_hugging_face_with_fsdp_trains_beside_a_single_process(self):
        report = self.run_sizes(["fsdp:2:10", "plain:1:10"], script="llama.py", through=["-m", "grapevine"])
        self.assertEqual(report["samples"], 8 * 500)
        self.assertTrue(all(member["samples"] > 0 for member in report["per_member"]))
        self.assertLess(report["loss"], 1)  # of 3.4 by guessing
        self.assertTrue((self.folder / "final/config.json").exists())

    def test_lightning_has_several_devices_and_its_chief_leaves(self):
        for strategy in ("ddp", "fsdp2"):
            with self.subTest(strategy):
                self.setUp()
                report, found, validated = self.fit(workers=2, max_epochs=8, devices=2, strategy=strategy, lost=2,
                                                    signal=signal.SIGTERM)
                self.assertNotIn("Refused", (self.folder / "output").read_text())
                self.assertEqual((found["step"], found["epoch"]), (200, 8))
                self.assertEqual([each[:2] for each in validated], [(epoch, 25 * epoch + 25) for epoch in range(8)])
                self.assertAlmostEqual(found["rate"], 0.001)
                self.assertEqual(len({process for *_, process in validated}), 2)
                self.assertTrue((self.folder / "kept/epoch=7-step=200.ckpt").exists())
                self.assertEqual([path.name for path in (self.folder / "lightning_logs").iterdir()], ["version_0"])
                self.assertGreater(report["accuracy"], 0.9)
                trained = [line for file in (self.folder / "trained").iterdir() for line in file.read_text().split()]
                self.assertEqual(sorted(map(int, trained)), sorted(8 * list(range(1000))))


if __name__ == "__main__":
    unittest.main()
