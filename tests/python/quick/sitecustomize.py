"""Saves each script two seconds at its start: a stub for PyTorch's compiler, which its optimizers import.

Python imports this file first where its folder is in PYTHONPATH. Runs with `compiler=True` use the unchanged PyTorch:
those of the frameworks, of several ranks, and of the image classifier in examples_test.py.
"""

import sys
import types

compiler = types.ModuleType("torch._dynamo")
compiler.disable = lambda function, *_, **__: function
compiler.graph_break = lambda: None
sys.modules["torch._dynamo"] = compiler
