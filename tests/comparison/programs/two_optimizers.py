"""A Wasserstein GAN in one dimension: two models, two optimisers, and a critic whose weights are clamped."""

import torch

import grapevine

torch.manual_seed(0)
loader = grapevine.loader(torch.utils.data.TensorDataset(torch.randn(800, 1) + 4, torch.randn(800, 1)), batch_size=8)
generator, critic = torch.nn.Linear(1, 1), torch.nn.Linear(1, 1, bias=False)
optimizers = [torch.optim.SGD(generator.parameters(), 0.5), torch.optim.SGD(critic.parameters(), 0.5)]
grapevine.join([generator, critic], optimizers)
for epoch in grapevine.epochs(3):
    for real, noise in loader:
        optimizers[1].zero_grad()
        (critic(generator(noise).detach()).mean() - critic(real).mean()).backward()
        optimizers[1].step()
        critic.weight.data.clamp_(-0.1, 0.1)
        optimizers[0].zero_grad()
        (-critic(generator(noise)).mean()).backward()
        optimizers[0].step()
grapevine.finish()

assert abs(generator.bias.item() - 4) < 0.6, generator.bias
assert critic.weight.abs() < 0.11, critic.weight
