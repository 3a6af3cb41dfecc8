"""GRPO generates once for six batches, which make two steps. Each prompt must have a generation."""
# random: it samples the completions

import pathlib

import datasets
import tokenizers
import torch
import transformers
import trl

words = ["<pad>", "<eos>", *(f"w{number}" for number in range(90))]
core = tokenizers.Tokenizer(tokenizers.models.WordLevel({word: at for at, word in enumerate(words)}, "<pad>"))
core.pre_tokenizer = tokenizers.pre_tokenizers.WhitespaceSplit()
tokenizer = transformers.PreTrainedTokenizerFast(tokenizer_object=core, pad_token="<pad>", eos_token="<eos>")
torch.manual_seed(0)
model = transformers.LlamaForCausalLM(transformers.LlamaConfig(
    vocab_size=len(words), hidden_size=16, intermediate_size=16, num_hidden_layers=1, num_attention_heads=1,
    eos_token_id=1, pad_token_id=0))


def reward(prompts, completions, **_):
    with open("prompts", "a") as seen:
        seen.write("".join(f"{each}\n" for each in prompts))
    return [float("7" in each) for each in completions]


arguments = trl.GRPOConfig("out", learning_rate=0.003, num_train_epochs=1, num_generations=4, num_iterations=2,
                           per_device_train_batch_size=4, gradient_accumulation_steps=3, max_completion_length=2,
                           bf16=False, gradient_checkpointing=False, save_strategy="no", use_cpu=True, report_to=[],
                           disable_tqdm=True)
prompts = datasets.Dataset.from_dict({"prompt": words[2:]})
trl.GRPOTrainer(model, reward, arguments, processing_class=tokenizer, train_dataset=prompts).train()

assert set(pathlib.Path("prompts").read_text().split()) == set(words[2:])
