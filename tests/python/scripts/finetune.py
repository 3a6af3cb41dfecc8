"""A user's script with Hugging Face's Trainer. ARGS are for TrainingArguments.

KILL_AT: the step in whose evaluation the chief is killed. CALLBACK: it passes a GossipCallback; otherwise it knows
nothing of Grapevine.
"""

import json
import os
import pathlib
import signal
import sys
import time

import others
import torch
import transformers

torch.manual_seed(1)
config = transformers.BertConfig(vocab_size=30, hidden_size=16, num_hidden_layers=1, num_attention_heads=2,
                                 intermediate_size=32, max_position_embeddings=8, num_labels=2)
model = transformers.BertForSequenceClassification(config)
model.register_forward_pre_hook(lambda *_: others.wait_for(int(os.environ.get("MEMBERS", "1"))))
tokens = torch.randint(30, (600, 8))
labels = (tokens[:, 0] >= 15).long()
samples = [{"input_ids": x, "labels": y} for x, y in zip(tokens, labels, strict=True)]


def metrics(found):
    if str(trainer.state.global_step) == os.environ.get("KILL_AT") and not pathlib.Path("killed").exists():
        pathlib.Path("killed").touch()
        os.kill(os.getpid(), signal.SIGKILL)
    return {"accuracy": float((found.predictions.argmax(1) == found.label_ids).mean())}


class Pace(transformers.TrainerCallback):
    def on_step_begin(self, args, state, control, **_):
        saved = [int(file.parent.name.split("-")[1]) for file in pathlib.Path("out").glob("*/trainer_state.json")]
        others.wait_for_chief(state.global_step, max(saved, default=0), args.save_steps)


(options,) = transformers.HfArgumentParser(transformers.TrainingArguments).parse_args_into_dataclasses(
    ["--output_dir", "out", "--use_cpu", "--report_to", "none", "--disable_tqdm", "1", "--learning_rate", "5e-3",
     "--per_device_train_batch_size", os.environ.get("BATCH", "10"), *sys.argv[1:]])
trainer = transformers.Trainer(model, options, train_dataset=samples[:500], eval_dataset=samples[500:],
                               compute_metrics=metrics)
if "KILL_AT" in os.environ:
    trainer.add_callback(Pace)
if "CALLBACK" in os.environ:
    import grapevine.transformers

    trainer.add_callback(grapevine.transformers.GossipCallback())
while os.environ.get("KIND") == "plain" and not any(others.TRAINED.iterdir()):
    others.note_loop()
    time.sleep(0.1)  # the worker with several ranks is to be the chief
if "PATIENCE" in os.environ:
    trainer.add_callback(transformers.EarlyStoppingCallback(int(os.environ["PATIENCE"])))
trainer.train(resume_from_checkpoint=os.environ.get("RESUME"))
trainer.save_model("final")
state = trainer.state
with open(os.environ["SAVED"] if trainer.is_world_process_zero() else os.devnull, "a") as saved:
    print(json.dumps({"step": state.global_step, "scheduled": trainer.lr_scheduler.last_epoch,
                      "best": state.best_model_checkpoint, "history": list(state.log_history),
                      "evaluated": trainer.evaluate()["eval_loss"]}), file=saved)
