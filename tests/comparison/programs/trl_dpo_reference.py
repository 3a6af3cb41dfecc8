"""TRL's preference training, whose reference model follows the trained one at each multiple of 16 steps."""

import copy

import datasets
import tokenizers
import torch
import transformers
import trl

words = ["<pad>", "<eos>", *(f"w{number}" for number in range(14))]
core = tokenizers.Tokenizer(tokenizers.models.WordLevel({word: at for at, word in enumerate(words)}, "<pad>"))
core.pre_tokenizer = tokenizers.pre_tokenizers.WhitespaceSplit()
tokenizer = transformers.PreTrainedTokenizerFast(tokenizer_object=core, pad_token="<pad>", eos_token="<eos>")
torch.manual_seed(0)
model = transformers.LlamaForCausalLM(transformers.LlamaConfig(
    vocab_size=16, hidden_size=16, intermediate_size=16, num_hidden_layers=1, num_attention_heads=1, eos_token_id=1,
    pad_token_id=0))
reference = copy.deepcopy(model)
pairs = datasets.Dataset.from_dict({"prompt": [f"w{number % 4}" for number in range(200)],
                                    "chosen": 200 * [" w5"], "rejected": 200 * [" w6"]})
arguments = trl.DPOConfig("out", learning_rate=0.003, per_device_train_batch_size=4, sync_ref_model=True,
                          ref_model_sync_steps=16, ref_model_mixup_alpha=0.5, bf16=False, save_strategy="no",
                          gradient_checkpointing=False, use_cpu=True, report_to=[], disable_tqdm=True)
first = model.lm_head.weight.detach().clone()
trl.DPOTrainer(model, reference, arguments, train_dataset=pairs, processing_class=tokenizer).train()

trained = model.lm_head.weight
assert (reference.lm_head.weight - trained).norm() < 0.3 * (first - trained).norm()
with torch.no_grad():
    logits = model(torch.tensor([[2]])).logits[0, -1]
assert logits[7] > logits[8] + 1, logits
