"""A model whose copy takes many steps. Each step adds this worker's id to one column of it."""

import json
import os
import pathlib
import time
from unittest import mock

import torch

import grapevine
from grapevine._weights.buffer import SharedBuffer

model = torch.nn.ParameterList([torch.zeros(3001, 4099)])
column = model[0].data[:, 7]
optimizer = torch.optim.SGD(model.parameters(), lr=1)
loader = grapevine.loader(range(1500), batch_size=1)
grapevine.join(model, optimizer)
added = 0
with mock.patch.object(SharedBuffer, "put", autospec=True, side_effect=SharedBuffer.put) as put:
    for _ in grapevine.epochs(1):
        while (status := grapevine.status()).members < 2:
            time.sleep(0.05)
        for _ in loader:
            time.sleep(0.005)
            column += status.member
            added += status.member
            optimizer.step()
parts = [sum(end - first for first, end in ranges) / model[0].numel()
         for call in put.call_args_list if (ranges := call.kwargs.get("ranges"))]
pathlib.Path(os.environ["TRAINED"], str(status.member)).write_text(
    json.dumps({"added": added, "parts": parts, "unchanged": int((column == added).sum())}))
grapevine.finish(lambda: {"least": column.min().item(), "most": column.max().item(),
                          "not_zero": model[0].count_nonzero().item()})
