# labels: slow
"""Tests that checkpoints and state transfers of 960 MB take little further memory."""

import json
import unittest

from grapevine._sidecar.state_file import state_file
from runs import RunTest

MOST_BYTES = 256_000_000


class StateMemoryTest(RunTest):
    def train(self, steps, workers, *options):
        """Returns the job's UID, and for each worker whether it has loaded a correct state."""
        (self.folder / "saved").write_text("")
        report = self.run_script("large_state.py", "--workers", "1", "--set", "checkpoint.everySeconds=10", *options,
                                 arguments=[str(steps), str(workers)])
        notes = [json.loads(each) for each in self.saved()]
        print(notes)
        self.assertLessEqual(max(each["further"] for each in notes), MOST_BYTES)
        return report["uid"], sorted(each["loaded"] for each in notes)

    def test_a_checkpoint_a_transfer_and_a_resume_stay_within_the_bound(self):
        if (file := state_file(4 << 30)) is None:
            self.skipTest("needs a folder for temporary files on a local disk with enough space")
        open(file).close()
        uid, loaded = self.train(30, 2, "--events", "10%:scale=2")
        self.assertEqual(loaded, [False, True])
        self.assertEqual(self.train(38, 1, "--resume", uid)[1], [True])


if __name__ == "__main__":
    unittest.main()
