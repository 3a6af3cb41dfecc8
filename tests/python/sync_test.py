"""Tests when a script hands over its weights and adds changes, with a sidecar and a GPU that the test plays."""

import unittest

from grapevine._weights.sync import ExchangePlan, WeightSync


class Surroundings:
    """The shared buffer and the group of one worker. `calls` lists what was done with them."""

    next_part = None
    coded = 0

    def __init__(self):
        self.calls = []
        self.written = True  # the GPU has copied the weights to the host
        self.answers = True  # the sidecar hands the buffer back as soon as the script looks
        self._away = False
        self.weights = WeightSync(self, self, self._hand_over)
        self.weights.receive(add=False)

    def _hand_over(self, message):
        self._away, self.message = True, message
        self.calls.append("hand over" if message["due"] else "return")

    def _answer(self):
        if self._away:
            self._away = False
            self.weights.receive(add=True, next_part=self.next_part)

    def poll(self):
        if self.answers:
            self._answer()

    def wait_briefly_for(self, kind, seconds):
        self.calls.append(f"wait {seconds}")
        self.poll()

    def ask(self, message, answer):
        self.calls.append(f"ask for {answer}")
        self._answer()

    def add(self):
        self.calls.append("add")

    def put(self, final=False, ranges=None, rounded=False):
        self.calls.append(("round" if rounded else "put") + ("" if ranges is None else f" {ranges}"))

    def ready(self):
        return self.written

    def stopped_seconds(self, *_):
        return 0.0

    take = load = wait = stopped_seconds

    def after(self, call):
        self.calls = []
        call()
        return self.calls

    def step(self):
        self.weights.note_step()
        return self.after(self.weights.exchange)


class WeightSyncTest(unittest.TestCase):
    def setUp(self):
        self.worker = Surroundings()
        self.weights = self.worker.weights

    def test_a_short_exchange_is_in_the_model_before_the_next_forward_pass(self):
        self.weights.follow(ExchangePlan(wait=0.01))
        for _ in range(3):
            self.assertEqual(self.worker.step(), ["put", "hand over", "wait 0.01", "add"])

    def test_the_weights_leave_at_the_end_of_an_iteration_with_all_its_steps(self):
        self.weights.follow(ExchangePlan(every=2))
        self.assertEqual([self.worker.after(self.weights.note_step) for _ in range(2)], [[], []])
        self.assertEqual([self.worker.after(self.weights.exchange) for _ in range(2)], [["put", "hand over"], []])

    def test_a_late_answer_is_waited_for_once_and_added_after_a_later_step(self):
        self.weights.follow(ExchangePlan(wait=0.01))
        self.worker.answers = False
        self.assertEqual(self.worker.step(), ["put", "hand over", "wait 0.01"])
        self.assertEqual(self.worker.step(), [])
        self.worker.answers = True
        self.assertEqual(self.worker.step(), ["add", "put", "hand over", "wait 0.01", "add"])

    def test_a_long_exchange_is_added_when_it_ends_and_not_when_the_next_is_due(self):
        self.weights.follow(ExchangePlan(every=3))
        self.assertEqual([self.worker.step() for _ in range(6)],
                         [[], [], ["put", "hand over"], ["add"], [], ["put", "hand over"]])

    def test_weights_that_a_gpu_has_written_leave_with_the_next_batch(self):
        self.worker.written = False
        self.assertEqual(self.worker.step(), ["put"])
        self.assertEqual(self.worker.after(self.weights.note_batch), [])
        self.worker.written = True
        self.assertEqual(self.worker.after(self.weights.note_batch), ["hand over"])
        self.assertEqual(self.worker.step(), ["add", "put", "hand over"])

    def test_only_a_planned_hand_over_has_a_part_and_a_flush_sends_the_rest(self):
        self.worker.next_part = [[0, 5]]
        self.worker.step()
        self.assertEqual(self.worker.step(), ["add", "put [[0, 5]]", "hand over"])
        self.assertEqual(self.worker.after(self.weights.flush), ["ask for buffer", "add", "put", "return"])
        self.assertEqual(self.worker.after(self.weights.flush), [])
        self.worker.written = False
        self.assertEqual(self.worker.step(), ["add", "put [[0, 5]]"])
        self.assertEqual(self.worker.after(self.weights.return_buffer), ["put", "return"])

    def test_a_wait_for_a_batch_hands_over_the_last_steps_but_not_the_rest_of_a_model_in_parts(self):
        self.weights.follow(ExchangePlan(every=2))
        self.worker.next_part = [[0, 5]]
        self.worker.step()
        self.assertEqual(self.worker.after(self.weights.note_wait), ["put", "return"])
        self.assertEqual([self.worker.step() for _ in range(2)], [["add"], ["put [[0, 5]]", "hand over"]])
        self.assertEqual(self.worker.after(self.weights.note_wait), [])

    def test_hand_overs_of_a_large_model_are_rounded_but_not_what_it_writes(self):
        self.worker.coded = 32
        self.weights.follow(ExchangePlan(every=2))
        self.assertEqual([self.worker.step() for _ in range(2)], [[], ["round", "hand over"]])
        self.assertIs(self.worker.message["rounded"], True)
        self.assertEqual(self.worker.step(), ["add"])
        self.assertEqual(self.worker.after(self.weights.flush), ["round", "return"])
        self.assertEqual(self.worker.after(self.weights.write), ["put"])

    def test_a_request_for_the_weights_gets_floats_even_if_codes_are_leaving(self):
        self.worker.written = False
        for self.worker.coded, step, answer in ((0, ["put"], ["hand over"]), (32, ["add", "round"], ["put", "return"])):
            self.assertEqual(self.worker.step(), step)
            self.assertEqual(self.worker.after(lambda: self.weights.return_buffer(float32=True)), answer)
            self.assertIs(self.worker.message["rounded"], False)
        self.worker.step()
        self.assertEqual(self.worker.after(self.weights.return_buffer), ["hand over"])
        self.assertIs(self.worker.message["rounded"], True)

    def test_a_script_that_leaves_does_not_wait_for_a_long_exchange(self):
        self.worker.answers = False
        self.worker.step()
        self.worker.step()
        self.assertEqual(self.worker.after(self.weights.flush), ["ask for buffer", "add", "put", "return"])


if __name__ == "__main__":
    unittest.main()
