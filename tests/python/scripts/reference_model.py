"""TRL's DPO. Its reference comes from the model's files, is a copy, or is precomputed with that copy."""

import copy
import os

import datasets
import peft
import tokenizers
import torch
import transformers
import trl

core = tokenizers.Tokenizer(tokenizers.models.WordLevel({word: at for at, word in enumerate("peabc")}, "p"))
core.pre_tokenizer = tokenizers.pre_tokenizers.WhitespaceSplit()
tokenizer = transformers.PreTrainedTokenizerFast(tokenizer_object=core, pad_token="p", eos_token="e")
if not os.path.exists("base"):
    transformers.LlamaForCausalLM(transformers.LlamaConfig(
        vocab_size=5, hidden_size=8, intermediate_size=8, num_hidden_layers=1, num_attention_heads=1, eos_token_id=1,
        pad_token_id=0)).save_pretrained("base")
model, how = transformers.AutoModelForCausalLM.from_pretrained("base"), os.environ.get("REFERENCE", "files")
pairs = datasets.Dataset.from_dict({"prompt": 2 * ["a"], "chosen": 2 * [" b"], "rejected": 2 * [" c"]})
arguments = trl.DPOConfig("out", learning_rate=0.1, max_steps=int(os.environ.get("STEPS", 4)), logging_steps=1,
                          precompute_ref_log_probs=how == "precomputed", bf16=False, save_strategy="no",
                          gradient_checkpointing=False, use_cpu=True, report_to=[], disable_tqdm=True)
found = {}


class Start(transformers.TrainerCallback):
    def on_train_begin(self, *_, **__):
        found["start"] = model.lm_head.weight.detach().clone()


trainer = trl.DPOTrainer(model, None if how == "files" else copy.deepcopy(model), arguments, train_dataset=pairs,
                         processing_class=tokenizer, callbacks=[Start()],
                         peft_config=peft.LoraConfig(task_type="CAUSAL_LM") if "ADAPTER" in os.environ else None)
trainer.train()
torch.save({**found, "end": model.lm_head.weight, "reference": (trainer.ref_model or model).lm_head.weight,
            "margins": [each["rewards/margins"] for each in trainer.state.log_history if "rewards/margins" in each]},
           os.environ["SAVED"])
