"""TRL's supervised fine-tuning of a LoRA adapter, with PEFT."""

import datasets
import peft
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
texts = datasets.Dataset.from_dict({"text": [f"w{number % 4} w5 w6 w7" for number in range(200)]})
adapter = peft.LoraConfig(r=4, target_modules="all-linear", modules_to_save=["lm_head"])
arguments = trl.SFTConfig("out", learning_rate=0.02, per_device_train_batch_size=4, bf16=False, save_strategy="no",
                          gradient_checkpointing=False, loss_type="nll", use_cpu=True, report_to=[], disable_tqdm=True)
trainer = trl.SFTTrainer(model, arguments, train_dataset=texts, processing_class=tokenizer, peft_config=adapter)
trainer.train()

with torch.no_grad():
    assert trainer.model(torch.tensor([[2, 7]])).logits[0, -1].softmax(0)[8] > 0.8
