#!/usr/bin/env python3
"""What mutual TLS costs a job: the same jobs, in turn with it and without, on the cluster that $KUBECONFIG names.

Prints samples/s of all members together, medians of ROUNDS.
"""

import statistics
import time

from jobs import JobTest, install, metric, uninstall

ROUNDS = 5
WARM_UP, MEASURED = 4, 12  # seconds
CIFAR = {"name": "synthetic", "shape": [3, 32, 32], "classes": 10}
JOBS = {
    "mlp, batches of 16 digits": {"epochs": 100_000},
    "resnet20, batches of 32 of 3 x 32 x 32": {"epochs": 1000, "model": "resnet20", "batchSize": 32, "dataset": CIFAR},
}


class Trial(JobTest):
    def rate(self, training, encryption):
        self.start("priced", training=training, exchange={"encryption": encryption}, workers={"replicas": 2})
        self.await_members("priced", 2)
        time.sleep(WARM_UP)
        pods = self.pods("priced")
        begin, before = time.monotonic(), self.trained(pods)
        time.sleep(MEASURED)
        rate = (self.trained(pods) - before) / (time.monotonic() - begin)
        self.doCleanups()
        return rate

    @staticmethod
    def trained(pods):
        return sum(metric(pod, "grapevine_worker_samples_total") for pod in pods)


def main():
    install()
    trial = Trial()
    print("| job, 2 workers | MutualTLS | None | ratio |\n|---|---|---|---|")
    for name, training in JOBS.items():
        rates = {"MutualTLS": [], "None": []}
        for _ in range(ROUNDS):
            for encryption, found in rates.items():
                found.append(trial.rate(training, encryption))
        secure, clear = (statistics.median(found) for found in rates.values())
        print(f"| {name} | {secure:.0f} | {clear:.0f} | {secure / clear:.3f} |", flush=True)
    uninstall()


if __name__ == "__main__":
    main()
