# labels: also_oldest
"""Tests what is found in a script's sources about its use of the world size."""

import ast
import unittest

from grapevine._job.world_size_uses import find_uses

TOP = 'n = int(os.environ.get("WORLD_SIZE", 1))\nme = int(os.environ["RANK"])\n'
SCALE = ["accumulate = 32 // n", "accumulate //= n", "rate = 0.1 * math.sqrt(self.trainer.world_size)",
         "steps = len(data) // (8 * trainer.num_devices * trainer.num_nodes)", "schedule(optimizer, processes=n)",
         "k = 8 // n\nloss = loss / k", "k = 8 // n\nif me == 0 and n > 1: print(k, n, me)",
         "k = 8 // n\nTrainingArguments(gradient_accumulation_steps=k, local_rank=me)",
         "def main(rank, world): return 8 // world\nmain(me, n)", "k = 8 // n\ntorch.manual_seed(1 + me)",
         "k = 8 // n\nLoraConfig(r=rank)\nall = accelerator.gather(predictions)"]
WITH_RANKS = ["data = data.shard(n, me)", "data = data.shard(num_shards=n, index=0)", "data = data[me::n]",
              "DistributedSampler(data, num_replicas=self.trainer.world_size, rank=self.global_rank)",
              "DistributedSampler(data, n)", "split_dataset_by_node(data, me, n)", "islice(data, me, None, n)",
              "rows = [row for at, row in enumerate(data) if at % n == me]", "data = data.chunk(n)[me]",
              "def part(data, a, b): return data[a::b]\npart(data, me, n)",
              "class Rows:\n def __init__(self, a, b): self.first, self.step = a, b\n"
              " def __iter__(self): return self.rows[self.first::self.step]\nRows(me, b=n)",
              "def count(): return dist.get_world_size()\nfiles = files[dist.get_rank()::count()]",
              "dist.all_reduce(total)\ntotal /= n", "mean = self.all_gather(x).sum() / self.trainer.world_size",
              "parts = [torch.empty(3) for _ in range(n)]",
              "loss *= self.accelerator.num_processes\nloss = loss + penalty",
              "def both(): return me, n\na, b = both()\ndata = data[a::b]",
              "dist.init_process_group('gloo', world_size=n, rank=me)", "Trainer(devices=n)",
              "init_device_mesh('cuda', (n // 2, 2))", "DeviceMesh('cuda', list(range(n)))", "dist.new_group(range(n))",
              "load(path, distributed_config=DistributedConfig(fsdp_size=n) if n > 1 else None)",
              "load(path, tp_size=n)", "ParallelismConfig(dp_shard_size=n)",
              "ModelParallelStrategy(data_parallel_size=n)"]
NEITHER = ["print(n, me)", "print(f'{8 * n} samples')", "is_ddp = n != 1", "k = 8 // grapevine.status().world_size"]


def uses(*sources):
    return find_uses({f"{number}.py": ast.parse(each) for number, each in enumerate(sources)})


class Test(unittest.TestCase):
    def test_numbers_and_ranks_are_told_apart(self):
        for lines, expected in (SCALE, (True, False)), (WITH_RANKS, (False, True)), (NEITHER, (False, False)):
            for line in lines:
                with self.subTest(line):
                    found = uses(TOP + line)
                    self.assertEqual((bool(found.scales), bool(found.with_ranks)), expected)

    def test_a_part_that_is_computed_in_two_steps_is_found(self):
        self.assertEqual(uses(TOP + "each = len(data) // n\ndata = data[me * each:][:each]").with_ranks, "0.py:4")

    def test_steps_from_the_length_of_a_part_are_found(self):
        loader = "def batches(self): return DataLoader(rows, sampler=DistributedSampler(rows, n, me))\n"
        for line in ("data = data.shard(n, me).map(f)\nTrainingArguments(max_steps=len(data) // 8)",
                     "own = data[me::n]; k = len(own); all = 3 * k\nget_linear_schedule_with_warmup(optimizer, 0, all)",
                     loader + "OneCycleLR(optimizer, 0.1, steps_per_epoch=len(self.batches()))",
                     loader + "CosineAnnealingLR(optimizer, len(batches()))",
                     loader + "LambdaLR(optimizer, lambda step: 1 - step / len(batches()))"):
            self.assertEqual(uses(TOP + line).steps, "0.py:4", line)
        for line in ("mean = total / len(batches())", "tqdm(total=len(batches()))", "k = int(0.9 * len(batches()))",
                     "f(max_steps=len(batches()) // grapevine.status().world_size)", "f(max_steps=len(labels) * 8)",
                     "f(max_steps=len(batches().dataset) // 64)", "all = self.all_gather(x) / n\nStepLR(o, len(all))"):
            self.assertEqual(uses(TOP + loader + line).steps, "", line)

    def test_any_other_use_of_that_length_is_found_unless_it_is_printed(self):
        for line, place in (("self.total = 3 * len(own)", "0.py:4"), ("if step == len(own): stop()", "0.py:4"),
                            ("print(len(own))", ""), ("k = len(data)", "")):
            self.assertEqual(uses(f"{TOP}own = data[me::n]\n{line}").length, place, line)

    def test_values_are_followed_into_other_files(self):
        found = uses(TOP + "settings.count, settings.own = n, me", "\nk = 8 // settings.count",
                     "data[settings.own::settings.count]")
        self.assertEqual((found.scales, found.with_ranks), ("1.py:2", "2.py:1"))

    def test_a_process_group_counts_only_if_the_world_size_may_decide_about_it(self):
        self.assertEqual(uses(TOP + "if n > 1: dist.barrier()").with_group, "0.py:3")
        self.assertEqual(uses(TOP + "if dist.is_initialized(): dist.barrier()").with_group, "")

    def test_an_own_loop_is_one_that_calls_join(self):
        for source, expected in (("import grapevine\ngrapevine.join(a, b)", True), ("from grapevine import join", True),
                                 ("import grapevine as g\ndef f(): g.join(a, b)", True),
                                 ("import grapevine\n', '.join(a)\ngrapevine.lightning.GossipCallback()", False)):
            self.assertEqual(uses(source).has_own_loop, expected, source)


if __name__ == "__main__":
    unittest.main()
