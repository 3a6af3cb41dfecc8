"""Fine-tunes a causal language model on a text with Hugging Face's Trainer and LoRA.

usage: finetune.py --model MODEL --text FILE [OPTION...]    in an environment with transformers, accelerate and peft

MODEL is a name on the model hub, such as distilbert/distilgpt2, or a folder. The options are those of
transformers.TrainingArguments. The adapter is saved into --output_dir, where from_pretrained can load it.

The script does not import Grapevine, and runs unchanged on several workers:

    grapevine run --workers 4 -- python -m grapevine finetune.py --model MODEL --text FILE
"""

import dataclasses
import math
import pathlib

import peft
import transformers


@dataclasses.dataclass
class Options:
    model: str = dataclasses.field(metadata={"help": "a name on the model hub, or a folder"})
    text: str = dataclasses.field(metadata={"help": "a text file, whose last tenth is held out"})
    block: int = dataclasses.field(default=128, metadata={"help": "tokens in a sample"})


parser = transformers.HfArgumentParser([Options, transformers.TrainingArguments])
parser.set_defaults(output_dir="out", learning_rate=5e-4, lr_scheduler_type="cosine", eval_strategy="steps",
                    report_to="none")
options, training = parser.parse_args_into_dataclasses()
transformers.set_seed(training.seed)

tokenizer = transformers.AutoTokenizer.from_pretrained(options.model)
tokens = tokenizer(pathlib.Path(options.text).read_text(), return_tensors="pt", verbose=False).input_ids[0]
blocks = [{"input_ids": block, "labels": block} for block in tokens.split(options.block)[:-1]]  # all of one length
held_out = max(1, len(blocks) // 10)

model = peft.get_peft_model(transformers.AutoModelForCausalLM.from_pretrained(options.model),
                            peft.LoraConfig(task_type="CAUSAL_LM", target_modules="all-linear"))
trainer = transformers.Trainer(model, training, train_dataset=blocks[:-held_out], eval_dataset=blocks[-held_out:],
                               processing_class=tokenizer, data_collator=transformers.default_data_collator)
trainer.train(resume_from_checkpoint=training.resume_from_checkpoint)
trainer.save_model()
print(f"perplexity on the held-out text: {math.exp(trainer.evaluate()['eval_loss']):.2f}")
