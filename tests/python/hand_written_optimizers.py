"""Optimisers as scripts and other packages write them, for tests of the factor of the learning rate."""

import threading

import torch


class Lion(torch.optim.Optimizer):
    def __init__(self, parameters, lr, weight_decay=0.0):
        super().__init__(parameters, {"lr": lr, "betas": (0.9, 0.99), "weight_decay": weight_decay})

    def decay(self, group):
        return group["lr"] * group["weight_decay"]

    def direction(self, group, weights):
        momentum = self.state[weights].setdefault("exp_avg", torch.zeros_like(weights))
        direction = momentum.lerp(weights.grad, 1 - group["betas"][0]).sign()
        momentum.lerp_(weights.grad, 1 - group["betas"][1])
        return direction

    @torch.no_grad()
    def step(self):
        for group in self.param_groups:
            for each in (each for each in group["params"] if each.grad is not None):
                direction = self.direction(group, each)
                each.mul_(1 - self.decay(group)).sub_(direction, alpha=group["lr"])


class OtherName(Lion):
    def __init__(self, parameters, lr, weight_decay):
        super().__init__(parameters, lr)
        self.param_groups[0]["wd"] = weight_decay

    def decay(self, group):
        return group["lr"] * group["wd"]


class DecayInAttribute(Lion):
    def __init__(self, parameters, lr, weight_decay):
        super().__init__(parameters, lr)
        self.weight_decay = weight_decay

    def decay(self, group):
        return group["lr"] * self.weight_decay


class DecayWithoutRate(Lion):
    def decay(self, group):
        return 0.01 * group["weight_decay"]


class DecayBySquaredRate(Lion):
    """As AdamC."""

    def decay(self, group):
        return group["lr"] ** 2 / self.defaults["lr"] * group["weight_decay"]


class StateFromConstructor(Lion):
    def __init__(self, parameters, lr, weight_decay):
        super().__init__(parameters, lr, weight_decay)
        for each in self.param_groups[0]["params"]:
            self.state[each]["steps"] = 0

    def direction(self, group, weights):
        self.state[weights]["steps"] += 1
        return super().direction(group, weights)


class Lamb(Lion):
    def decay(self, group):
        return 0

    def direction(self, group, weights):
        direction = super().direction(group, weights) + group["weight_decay"] * weights
        return direction * weights.norm() / direction.norm()


class NotCopyable(Lion):
    def __init__(self, parameters, lr, weight_decay):
        super().__init__(parameters, lr, weight_decay)
        self.lock = threading.Lock()


class NotCopyableAdam(torch.optim.Adam):
    def __init__(self, parameters, lr, **options):
        super().__init__(parameters, lr, **options)
        self.lock = threading.Lock()
