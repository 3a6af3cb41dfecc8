"""Pretends CUDA GPUs, so that tests run the package's code for them without a GPU, a driver or a compiler.

usage: pretended_gpu.py SCRIPT [ARGUMENT...]    runs a script, for which torch.cuda.is_available() is then true

The tensors of a pretended GPU say `cuda` to Python, are of a PrivateUse1 device to C++, and lie in host memory.

- An operation that changes a tensor in place waits in its stream until somebody waits for that stream. So a missing
  wait gives wrong numbers in every run. So do those in `QUEUED`, and a non-blocking copy to the host, whose results
  are NaN until then. Other operations run at once, after all that is before them in their stream.
- Only copies between host and GPU, and `compute`, take time on a GPU. Its streams share one copy engine for each
  direction, which works in the order of the launches.
- The host waits where it does with CUDA: for a result, for a blocking copy, and while a stream has `MOST_PENDING`
  unfinished launches.
- The clock is real. For exact times, a test replaces `machine` with a `Machine()`, whose clock is simulated.
- `machine` counts bytes, launches, waits and memory, and has the limits that a test may set.
- The backward pass runs on a thread of its own. An exception in it aborts the process.
- Libraries are told of one GPU, but a test may put tensors on `cuda:1` too.
- Collectives of gloo work. NCCL, FSDP, autocast and printing a tensor do not.
"""

import collections
import contextlib
import functools
import os
import runpy
import sys
import time
import types
import weakref

import torch
from torch.utils._python_dispatch import TorchDispatchMode

BACKEND = "pretended"
HOST_KERNELS = torch.DispatchKeySet(torch.DispatchKey.CPU)
aten = torch.ops.aten
COPIES = (aten.copy_, aten._foreach_copy_, aten._to_copy)
MAY_MIX_DEVICES = (*COPIES, aten.index, aten.index_put_)
QUEUED = (aten.clone, aten.mul, aten.stack, aten.linalg_vector_norm)
RESULT_IS_READ = {torch.Tag.data_dependent_output, torch.Tag.dynamic_output_shape}  # by the host, or its size is
MOST_PENDING = 1000
CYCLES_PER_SECOND = 1e9
real_device = torch._C.TensorBase.device.__get__


class Event:
    def __init__(self, enable_timing=False, blocking=False):
        self._timed, self._blocking = enable_timing, blocking
        self._stream, self._asked, self._reached = None, False, False
        self.time = None  # at which its stream reaches it

    def record(self, stream=None):
        self._stream = stream or current_stream()
        self._stream.enqueue(lambda: setattr(self, "_reached", True))
        self.time = self._stream.time

    def reach(self):
        """Runs the work before it, for which the host does not wait."""
        while not self._reached:
            self._stream.run_next()

    def _is_complete(self):
        return self._reached and self.time <= machine.time

    def query(self):
        machine.refuse_in_capture()
        if not machine.polls_wait and self.time <= machine.time:
            self.reach()
        elif machine.polls_wait and self._asked:
            self.reach()
            machine.wait_until(self.time)
        self._asked = True
        return self._is_complete()

    def synchronize(self):
        machine.refuse_in_capture()
        if not self._is_complete():
            machine.waits["sleeping" if self._blocking else "spinning"] += 1
        self.reach()
        machine.wait_until(self.time)

    def elapsed_time(self, end):
        if not all(each._timed and each._is_complete() for each in (self, end)):
            raise RuntimeError("both events must have enable_timing, and be completed")
        if self._stream.device != end._stream.device:
            raise RuntimeError("CUDA error: invalid resource handle")
        return 1000 * (end.time - self.time)


class Stream:
    """Knows at once when its work will end, but runs it as late as possible."""

    def __init__(self, device=None):
        self.device = torch.device("cuda", index_of(device))
        self.time = 0.0  # at which all its work ends
        self.host_bytes = 0  # of all copies between host and GPU
        self._work = collections.deque()
        self._ends = collections.deque(maxlen=MOST_PENDING)  # of the last launches
        machine.all_streams.append(self)

    def launch(self, seconds=0.0, copied=0, direction=None):
        """Counts a kernel, or a copy of so many bytes "to_gpu" or "to_host", and gives it its time."""
        if len(self._ends) == MOST_PENDING and self._ends[0] > machine.time:
            machine.waits["spinning"] += 1
            machine.wait_until(self._ends[0])
        machine.launches += 1
        self.time = max(self.time, machine.time) + seconds
        if copied:
            self.host_bytes += copied
            machine.copied[direction] += copied
            engine = self.device.index, direction
            self.time = max(self.time, machine.engines[engine]) + copied / machine.bytes_per_second
            machine.engines[engine] = self.time
        self._ends.append(self.time)

    def enqueue(self, work):
        self.time = max(self.time, machine.time)
        self._work.append(work)

    def run_next(self):
        with torch.inference_mode(), torch._C._DisableTorchDispatch():  # `check` has seen the caller's mode
            self._work.popleft()()

    def run_all(self):
        while self._work:
            self.run_next()

    def record_event(self):
        event = Event()
        event.record(self)
        return event

    def wait_event(self, event):
        if machine.graph is not None:
            raise RuntimeError("CUDA error: dependency created on uncaptured work in another stream")
        self.enqueue(event.reach)
        self.time = max(self.time, event.time)

    def wait_stream(self, stream):
        self.wait_event(stream.record_event())

    def synchronize(self):
        if self._work or self.time > machine.time:
            machine.waits["spinning"] += 1
        self.run_all()
        machine.wait_until(self.time)

    def is_capturing(self):
        return machine.graph is not None


class Graph:
    """Captures only operations that wait in their stream. Others run once, during the capture."""

    def __init__(self):
        self.work = []

    def replay(self):
        current_stream().launch()
        for work in self.work:
            current_stream().enqueue(work)


class Machine:
    """The state of the pretended driver."""

    def __init__(self, real_clock=False):
        self._simulated_time = None if real_clock else 0.0
        # An event is incomplete when first queried, as a GPU is behind its script, and the second query waits for it.
        # So a loop that polls ends although simulated time does not pass by itself.
        self.polls_wait = not real_clock
        self.device = 0
        self.default_streams, self.streams = {}, {}  # by GPU; the latter are current in their place
        self.all_streams = []
        self.graph = None  # that is being captured
        self.bytes_per_second = 25e9  # between host and GPU
        self.engines = collections.defaultdict(float)  # by GPU and direction: when the last copy ends
        self.copied = collections.Counter()  # bytes of all streams: "to_gpu" and "to_host"
        self.launches = 0  # of kernels, copies and graphs; a _foreach operation counts as one
        self.waits = collections.Counter()  # of the host for a GPU: "sleeping" or "spinning"
        self.capacity = 16 << 30  # bytes of each GPU
        self.allocated, self.peak = collections.Counter(), collections.Counter()  # bytes, by GPU
        self.can_pin = True
        self.pinned = {}  # by address: the size, and the GPU that was current
        self.error = None  # that the next kernel raises

    @property
    def time(self):
        """The host's."""
        return time.monotonic() if self._simulated_time is None else self._simulated_time

    @property
    def host_bytes(self):
        return self.copied.total()

    def wait_until(self, moment):
        if self._simulated_time is not None:
            self._simulated_time = max(self._simulated_time, moment)
        while (left := moment - self.time) > 0:
            time.sleep(left)

    def refuse_in_capture(self):
        if self.graph is not None:
            raise RuntimeError("CUDA error: operation not permitted when stream is capturing")

    def allocate(self, index, storage):
        size = storage.nbytes()
        if self.allocated[index] + size > self.capacity:
            raise torch.cuda.OutOfMemoryError(f"CUDA out of memory. Tried to allocate {size} bytes")
        self.allocated[index] += size
        self.peak[index] = max(self.peak[index], self.allocated[index])
        weakref.finalize(storage, self.allocated.subtract, {index: size})

    def is_pinned(self, tensor):
        return tensor.is_contiguous() and any(0 <= tensor.data_ptr() - first <= size - tensor.nbytes
                                              for first, (size, _) in self.pinned.items())

    # The calls of torch.cuda.cudart().

    def cudaHostRegister(self, address, size, flags):
        if not self.can_pin or address in self.pinned:
            self.error = "CUDA error: out of memory"
            return 2
        self.pinned[address] = size, self.device
        return 0

    def cudaHostUnregister(self, address):
        del self.pinned[address]

    def cudaGetErrorString(self, error):
        return "out of memory"


machine = Machine(real_clock=True)


def index_of(device):
    index = device if device is None or isinstance(device, int) else torch.device(device).index
    return machine.device if index is None else index


def default_stream(device=None):
    index = index_of(device)
    if index not in machine.default_streams:
        machine.default_streams[index] = Stream(index)
    return machine.default_streams[index]


def current_stream(device=None):
    return machine.streams.get(index_of(device)) or default_stream(device)


def synchronize(device=None):
    for stream in machine.all_streams:
        if stream.device.index == index_of(device):
            stream.synchronize()


def compute(seconds):
    """Launches a kernel that takes so long."""
    current_stream().launch(seconds)


@contextlib.contextmanager
def on_stream(stream):
    index = stream.device.index
    before, machine.streams[index] = current_stream(index), stream
    try:
        yield
    finally:
        machine.streams[index] = before


class OnDevice:
    def __init__(self, device):
        self._index = index_of(device)

    def __enter__(self):
        self._before, machine.device = machine.device, self._index

    def __exit__(self, *_):
        machine.device = self._before


@contextlib.contextmanager
def capture(graph):
    machine.graph = graph
    try:
        yield
    finally:
        machine.graph = None


def on_host(tensor):
    """A CPU tensor in the same memory."""
    if not tensor.is_cuda:
        return tensor
    return torch.empty(0, dtype=tensor.dtype).set_(tensor.untyped_storage().host, tensor.storage_offset(), tensor.shape,
                                                   tensor.stride())


def on_gpu(index, tensor):
    """A tensor of this GPU in the same memory."""
    host = tensor.untyped_storage()
    storage = torch._C._construct_storage_from_data_pointer(host.data_ptr(), torch.device(BACKEND, 0), host.nbytes())
    storage.host, storage.gpu = host, index
    machine.allocate(index, storage)
    made = torch._C._acc.create_empty_tensor((0,), tensor.dtype)
    aten.set_.source_Storage_storage_offset.redispatch(HOST_KERNELS, made, storage, tensor.storage_offset(),
                                                       tensor.shape, tensor.stride())
    return made


def device_of(tensor):
    return torch.device("cuda", tensor.untyped_storage().gpu) if tensor.is_cuda else real_device(tensor)


def tensors_in(values):
    """Arguments and results of operators are nested no deeper than this. PyTorch's pytree would take twice as long."""
    return [each for value in values for each in (value if isinstance(value, (list, tuple)) else (value,))
            if isinstance(each, torch.Tensor)]


def convert(value, function):
    if isinstance(value, (list, tuple)):
        return type(value)([convert(each, function) for each in value])
    return function(value) if isinstance(value, torch.Tensor) else value


def check(op, args, devices):
    """Raises what CUDA would, or what would go wrong there in silence."""
    if machine.error is not None and op.overloadpacket is not aten.empty:
        error, machine.error = machine.error, None
        raise RuntimeError(error)
    if len(devices) > 1 and op.overloadpacket not in MAY_MIX_DEVICES:
        raise RuntimeError(f"{op} expected all tensors to be on the same device, but found {sorted(map(str, devices))}")
    if (op._schema.is_mutable and not torch.is_inference_mode_enabled()
            and any(each.is_inference() for each in tensors_in(args[:1]))):
        raise RuntimeError(f"{op} changes an inference tensor outside InferenceMode")


def host_copy(op, args, to_gpu):
    """How many bytes an operation copies between host and GPU, and in which direction."""
    if op.overloadpacket is aten._local_scalar_dense:
        return args[0].itemsize, "to_host"
    if op.overloadpacket is aten._to_copy:
        return args[0].nbytes if args[0].is_cuda != to_gpu else 0, "to_gpu" if to_gpu else "to_host"
    if op.overloadpacket not in COPIES:
        return 0, None
    targets, sources = tensors_in(args[:1]), tensors_in(args[1:2])
    copied = sum(target.nbytes for target, source in zip(targets, sources, strict=True)
                 if target.is_cuda != source.is_cuda)
    return copied, "to_gpu" if targets[0].is_cuda else "to_host"


def blocks(op, args, kwargs, copied):
    """Whether the host waits for an operation that makes a new tensor or a number."""
    if op.overloadpacket is aten.index:  # the size of its result depends on the values of a mask only
        return any(each.dtype == torch.bool or not each.is_cuda for each in tensors_in(args[1:]))
    return not kwargs.get("non_blocking") if copied else not RESULT_IS_READ.isdisjoint(op.tags)


class Dispatch(TorchDispatchMode):
    """Runs the operations of the pretended GPUs with the kernels of the CPU."""

    def __torch_dispatch__(self, op, kinds, args=(), kwargs=None):
        kwargs = kwargs or {}
        tensors = tensors_in((*args, *kwargs.values()))
        hosts = [each for each in tensors if not each.is_cuda]
        given, asked = [each.device for each in tensors if each.is_cuda], kwargs.get("device")
        to_gpu = asked.type in ("cuda", BACKEND) if asked else bool(given)
        if not (to_gpu or given):
            return op(*args, **kwargs)
        if op.overloadpacket is aten.to:  # it comes here only with inference mode, and may be a view or a copy
            with self:
                return op.decompose(*args, **kwargs)
        if op.is_view or torch.Tag.inplace_view in op.tags:
            return op.redispatch(HOST_KERNELS, *args, **kwargs)
        check(op, args, {*given, *(each.device for each in hosts if each.dim())})
        index = index_of(asked if asked and asked.type == "cuda" else given[0] if given else None)
        stream, (copied, direction) = current_stream(index), host_copy(op, args, to_gpu)
        if machine.graph is None and op.overloadpacket is not aten.empty:
            stream.launch(copied=copied, direction=direction)
        named = {name: "cpu" if name == "device" else convert(value, on_host) for name, value in kwargs.items()}
        run = functools.partial(op, *convert(args, on_host), **named)
        if op.namespace == "c10d":
            return self._collective(stream, run, args)
        if not op._schema.is_mutable:
            is_queued = op.overloadpacket in QUEUED or kwargs.get("non_blocking") and not to_gpu
            if blocks(op, args, kwargs, copied):
                stream.synchronize()
            elif not is_queued and op.overloadpacket is not aten.empty:
                stream.run_all()
            result = self._queued(stream, run) if is_queued else run()
            return convert(result, functools.partial(on_gpu, index)) if to_gpu else result
        if machine.graph is not None:
            machine.graph.work.append(run)
        else:
            stream.enqueue(run)
            non_blocking = op.overloadpacket is aten.copy_ and args[2:] == (True,)
            if hosts and not (non_blocking and machine.is_pinned(hosts[0])):
                stream.synchronize()
        return kwargs.get("out", args[0]) if op._schema.returns else None

    @staticmethod
    def _queued(stream, run):
        result = run()  # for its shape
        storage = result.untyped_storage().fill_(255)
        enqueue = stream.enqueue if machine.graph is None else machine.graph.work.append
        enqueue(lambda: storage.copy_(run().untyped_storage()))
        return result

    @staticmethod
    def _collective(stream, run, args):
        """Has finished when it returns. An operator of c10d returns its work, or its first argument and its work."""
        stream.synchronize()
        result = run()
        work = result[-1] if isinstance(result, tuple) else result
        torch.distributed.Work.unbox(work).wait()
        return (args[0], work) if isinstance(result, tuple) else work


def constant(value):
    return lambda *_, **__: value


def install():
    """From now on this process has the GPUs. That cannot be undone."""
    torch.utils.backend_registration._setup_privateuseone_for_python_backend(BACKEND)
    torch._C._ensureCUDADeviceGuardSet()
    torch._C._set_only_lift_cpu_tensors(True)
    torch._C._accelerator_isAllocatorInitialized = constant(False)
    torch.Tensor.is_cuda = property(lambda tensor: real_device(tensor).type == BACKEND)
    torch.Tensor.device = property(device_of)
    torch.Tensor.pin_memory = lambda tensor: tensor
    torch.Tensor.tolist = lambda tensor: torch._C.TensorBase.tolist(tensor.cpu())
    torch.accelerator.current_stream = current_stream
    vars(torch.cuda).update(
        Event=Event, Stream=Stream, CUDAGraph=Graph, graph=capture, stream=on_stream, device=OnDevice,
        current_stream=current_stream, synchronize=synchronize,
        _sleep=lambda cycles: compute(cycles / CYCLES_PER_SECOND),
        current_device=lambda: machine.device, set_device=lambda device: setattr(machine, "device", index_of(device)),
        default_stream=default_stream, is_current_stream_capturing=lambda: machine.graph is not None,
        mem_get_info=lambda device=None: (machine.capacity - machine.allocated[index_of(device)], machine.capacity),
        memory_allocated=lambda device=None: machine.allocated[index_of(device)],
        memory_reserved=lambda device=None: machine.allocated[index_of(device)],
        max_memory_reserved=lambda device=None: machine.peak[index_of(device)],
        cudart=lambda: machine, device_count=constant(1), is_available=constant(True),
        is_initialized=constant(True), get_device_capability=constant((7, 0)), get_rng_state_all=constant([]),
        get_device_properties=constant(types.SimpleNamespace(name="pretended", major=7, minor=0, total_memory=2**30)),
        _lazy_init=constant(None), empty_cache=constant(None), manual_seed_all=constant(None),
        get_rng_state=constant(None), set_rng_state=constant(None))
    for op in (aten.as_strided.default, aten.view.default, aten._reshape_alias.default):  # which other views call
        torch.library.impl(op.name(), "PrivateUse1", functools.partial(op.redispatch, HOST_KERNELS))
    Dispatch().__enter__()


if __name__ == "__main__":
    sys.modules["pretended_gpu"] = sys.modules[__name__]  # for a script that reads `machine`
    install()
    del sys.argv[0]
    sys.path.insert(0, os.path.dirname(sys.argv[0]))
    runpy.run_path(sys.argv[0], run_name="__main__")
