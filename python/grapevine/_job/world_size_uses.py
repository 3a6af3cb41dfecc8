"""Finds in a script's sources what it does with the world size. It follows values by their names, in all files."""
from __future__ import annotations

import ast
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import NamedTuple

_SIZES = ("WORLD_SIZE", "world_size", "get_world_size", "num_processes", "num_devices", "get_total_train_batch_size")
_COLLECTIVES = ("all_reduce", "all_gather", "all_gather_object", "all_gather_into_tensor", "gather", "gather_object",
                "gather_for_metrics", "reduce", "reduce_scatter")
# Values that cover only the ranks of one worker.
_OF_WORKER = ("RANK", "LOCAL_RANK", "rank", "local_rank", "global_rank", "get_rank", "process_index",
              "local_process_index", "num_items_in_batch", *_COLLECTIVES)
# Functions and keywords that take the number of processes which there really are.
_DIVIDE_DATA = ("DistributedSampler", "shard", "split_dataset_by_node")
_DIVIDE_MODEL = ("init_device_mesh", "DeviceMesh", "DistributedConfig", "ParallelismConfig", "ModelParallelStrategy",
                 "tp_size")
_TAKE_RANKS = (*_DIVIDE_DATA, *_DIVIDE_MODEL, "init_process_group", "new_group", "spawn", "devices", "num_nodes",
               "num_replicas")
_PASS_ON = ("int", "float", "str", "max", "min", "round", "ceil", "floor", "sqrt", "get", "getenv", "getattr")
_PRINT = ("print", "print0", "format", "debug", "info", "warning", "warn", "error", "rank_zero_info", "log")


class Uses(NamedTuple):
    """Each place is a file and a line, or empty."""

    scales: str = ""  # it computes another number from the world size
    with_ranks: str = ""  # it combines the world size with a rank or a collective, as to divide data
    length: str = ""  # it takes the length of a rank's part of the data, and does not only print that
    steps: str = ""  # it computes its steps from that length
    with_group: str = ""  # it calls torch.distributed, perhaps only if the world size is above 1
    asks_group: bool = False  # it scales by the size of the process group, perhaps with a default of 1
    makes_group: bool = False
    has_own_loop: bool = False  # it calls grapevine.join
    imports_lightning: bool = False


def find_uses(sources: Mapping[str, ast.Module]) -> Uses:
    """`sources`: by the name of the file."""
    places = {node: f"{file}:{node.lineno}" for file, tree in sources.items() for node in ast.walk(tree)
              if isinstance(node, (ast.expr, ast.stmt))}
    flows = list(_flows(list(places)))
    of_worker = _Value(_OF_WORKER, flows)
    size = _Value(_SIZES, flows, ends=lambda node: _has_part_of_worker(node, of_worker))
    defined = {node.name for node in places if isinstance(node, (ast.FunctionDef, ast.ClassDef))}
    calls = [node for node in places if isinstance(node, ast.Call)]
    with_ranks = [node for node in places if _is_with_ranks(node, size, of_worker, defined)]
    printed = [node for node in places if isinstance(node, (ast.JoinedStr, ast.Assert)) or _called(node) in _PRINT]
    explained = {each for node in [*with_ranks, *printed] for each in ast.walk(node)}
    scales = [node for node in places if node not in explained and _scales(node, size, defined)]
    of_group = _Value(("get_world_size",), flows)
    asks_group = any(_scales(node, of_group, defined) for node in scales)
    compares = any(isinstance(node, ast.Compare) and any(map(size.is_in, _operands(node))) for node in places)
    with_group = [node for node in calls if (compares or asks_group) and _needs_group(node)]
    length = _length_of_parts(with_ranks, flows)
    lengths = [node for node in calls if _called(node) == "len" and node not in explained and length.is_in(node)]
    steps = [node for node in _steps(calls) if length.is_in(node)]
    imported = {name for node in places for name in _imported(node)}

    def first(found: Sequence[ast.expr | ast.stmt]) -> str:
        return places[found[0]] if found else ""

    return Uses(first(scales), first(with_ranks), first(lengths), first(steps), first(with_group), asks_group,
                makes_group=any(_called(node) == "init_process_group" for node in calls),
                has_own_loop=any(map(_has_own_loop, sources.values())),
                imports_lightning=not imported.isdisjoint(("lightning", "pytorch_lightning")))


class _Value:
    """The names that have a value, or a number that is computed from it."""

    def __init__(self, names: tuple[str, ...], flows: list[tuple[str, ast.AST]],
                 ends: Callable[[ast.BinOp], bool] = lambda _: False,
                 begins: Callable[[ast.AST], bool] = lambda _: False) -> None:
        """`ends`: whether the result of this operation is another kind of number. `begins`: whether this is one."""
        self._names, self._ends, self._begins = set(names), ends, begins
        while new := {name for name, source in flows if name not in self._names and self.is_in(source)}:
            self._names |= new

    def is_in(self, node: ast.AST) -> bool:
        match node:
            case _ if self._begins(node):
                return True
            case ast.Attribute(value=ast.Call() as call) if _called(call) == "status":  # which is always the job's
                return False
            case ast.Call(func=function, args=arguments):
                return self.is_in(function) or _name(function) in _PASS_ON and any(map(self.is_in, arguments))
            case ast.BinOp():
                return any(map(self.is_in, _operands(node))) and not self._ends(node)
            case ast.BoolOp():
                return any(map(self.is_in, _operands(node)))
            case ast.IfExp(body=body, orelse=other):
                return self.is_in(body) or self.is_in(other)
        return _name(node) in self._names


def _name(node: ast.AST) -> str:
    match node:
        case ast.Name(id=name) | ast.Attribute(attr=name) | ast.Constant(value=str(name)):
            return name
        case ast.Subscript(slice=ast.Constant(value=str(name))):
            return name
    return ""


def _called(node: ast.AST) -> str:
    return _name(node.func) if isinstance(node, ast.Call) else ""


def _operands(node: ast.AST) -> list[ast.expr]:
    """Also the arguments of a call, and the parts of a slice."""
    if isinstance(node, ast.Call):
        return [*node.args, *(each.value for each in node.keywords)]
    return [each for each in ast.iter_child_nodes(node) if isinstance(each, ast.expr)]


def _flows(nodes: list[ast.AST]) -> Iterator[tuple[str, ast.AST]]:
    """Each name, with an expression whose value it gets."""
    functions = [(node.name, node) for node in nodes if isinstance(node, ast.FunctionDef)]
    functions += [(node.name, each) for node in nodes if isinstance(node, ast.ClassDef) for each in node.body
                  if isinstance(each, ast.FunctionDef) and each.name == "__init__"]
    parameters = {name: [each.arg for each in function.args.args if each.arg not in ("self", "cls")]
                  for name, function in functions}
    for name, function in functions:
        for result in (each.value for each in ast.walk(function) if isinstance(each, ast.Return) and each.value):
            yield name, result
            yield from ((f"{name} {at}", each) for at, each in enumerate(getattr(result, "elts", ())))
    for node in nodes:
        match node:
            case ast.Assign(targets=[ast.Tuple(elts=targets)], value=value):
                pairs = [(each, _element(value, at)) for at, each in enumerate(targets)]
            case ast.Assign(targets=targets, value=value):
                pairs = [(each, value) for each in targets]
            case ast.AugAssign(target=target, op=operation, value=value):
                pairs = [(target, ast.BinOp(target, operation, value))]
            case ast.AnnAssign(target=target, value=ast.expr() as value) | ast.NamedExpr(target=target, value=value):
                pairs = [(target, value)]
            case ast.Call(func=collective, args=[first, *_]) if _name(collective) in ("all_reduce", "all_gather"):
                pairs = [(first, collective)]
            case ast.Call(args=arguments, keywords=keywords) if _called(node) in parameters:
                yield from zip(parameters[_called(node)], arguments, strict=False)
                yield from ((each.arg, each.value) for each in keywords if each.arg)
                continue
            case _:
                continue
        yield from ((name, value) for target, value in pairs if (name := _name(target)))


def _element(values: ast.expr, at: int) -> ast.expr:
    match values:
        case ast.Tuple(elts=elements) if at < len(elements):
            return elements[at]
        case ast.IfExp(test=test, body=body, orelse=other):
            return ast.IfExp(test, _element(body, at), _element(other, at))
    return ast.Name(f"{_called(values)} {at}", ast.Load())


def _has_part_of_worker(node: ast.BinOp | ast.AugAssign, of_worker: _Value) -> bool:
    """As in `gather(x).sum() / size`. A loss is multiplied by the ranks to undo the mean of DDP."""
    return (any(map(of_worker.is_in, ast.walk(node)))
            or isinstance(node.op, ast.Mult) and "loss" in map(_name, _operands(node)))


def _is_with_ranks(node: ast.AST, size: _Value, of_worker: _Value, defined: set[str]) -> bool:
    operands = _operands(node)
    match node:
        case ast.Call(keywords=keywords):
            if (_called(node) in _TAKE_RANKS and any(size.is_in(part) for each in operands for part in ast.walk(each))
                    or any(each.arg in _TAKE_RANKS and size.is_in(each.value) for each in keywords)):
                return True
            if _called(node) in defined or _called(node) in (*_PRINT, "dict") or _called(node).endswith(
                    ("Arguments", "Config")):  # these only keep each value
                return False
        case ast.ListComp(generators=[ast.comprehension(iter=ast.Call(args=[count]) as loop)]):  # for all_gather
            return _called(loop) == "range" and size.is_in(count)
        case ast.Subscript(value=parts, slice=index):
            return of_worker.is_in(index) and any(map(size.is_in, ast.walk(parts)))
        case ast.BinOp() | ast.AugAssign():
            return any(map(size.is_in, operands)) and _has_part_of_worker(node, of_worker)
        case ast.Compare() | ast.Slice():
            pass
        case _:
            return False
    return any(size.is_in(one) and of_worker.is_in(other)
               for one in operands for other in operands if one is not other)


def _length_of_parts(with_ranks: Sequence[ast.AST], flows: list[tuple[str, ast.AST]]) -> _Value:
    """Of a rank's data, unless it is divided by the job's world size."""
    def has_part(node: ast.AST) -> bool:
        return any(each in divides or _name(each) in parts and not isinstance(each, ast.Constant)
                   for each in ast.walk(node))

    def is_length(node: ast.AST) -> bool:
        return _called(node) == "len" and any((_called(each) or _name(each)) in parts for each in _operands(node))

    divides = {node for node in with_ranks if isinstance(node, ast.Slice) or _called(node) in _DIVIDE_DATA}
    parts: set[str] = set()
    while divides and (new := {name for name, source in flows if name not in parts and has_part(source)}):
        parts |= new
    return _Value((), flows, lambda node: any(_called(each) == "status" for each in ast.walk(node.right)), is_length)


def _steps(calls: list[ast.Call]) -> list[ast.expr]:
    """The arguments of schedulers, also the results of their functions, and those named like `max_steps`."""
    steps = [each.value for call in calls for each in call.keywords if (each.arg or "").endswith("_steps")]
    steps += (each for call in calls if re.search("LR$|schedule", _called(call)) for each in _operands(call))
    return [each.body if isinstance(each, ast.Lambda) else each for each in steps]


def _scales(node: ast.AST, size: _Value, defined: set[str]) -> bool:
    """A function of a library may do anything with its argument."""
    is_of_library = isinstance(node, ast.Call) and _called(node) not in defined and _called(node) not in _PASS_ON
    operands = [each for each in _operands(node) if not isinstance(each, ast.Constant)]
    return (is_of_library or isinstance(node, (ast.BinOp, ast.AugAssign))) and any(map(size.is_in, operands))


def _needs_group(call: ast.Call) -> bool:
    owner = _name(call.func.value) if isinstance(call.func, ast.Attribute) else ""
    return (_called(call) == "init_process_group"
            or owner in ("dist", "distributed") and not _called(call).startswith(("is_", "get_rank", "get_world_size")))


def _imported(node: ast.AST) -> list[str]:
    match node:
        case ast.Import(names=names):
            return [each.name.partition(".")[0] for each in names]
        case ast.ImportFrom(module=str(module), level=0):
            return [module.partition(".")[0]]
    return []


def _has_own_loop(tree: ast.Module) -> bool:
    nodes = list(ast.walk(tree))
    names = {each.asname or each.name for node in nodes if isinstance(node, ast.Import) for each in node.names
             if each.name == "grapevine"}
    return any(isinstance(node, ast.Attribute) and node.attr == "join" and _name(node.value) in names
               or isinstance(node, ast.ImportFrom) and node.module == "grapevine"
               and any(each.name in ("join", "*") for each in node.names) for node in nodes)
