# shellcheck shell=bash
# Part of ./dev: runs the benchmarks, and packs the check of a GPU machine.

bench() {
  dependencies release
  local folder=build/release/tests/bench
  case ${1:-} in
    gpt | large | learning | peers | pytorch | storm | unlike | micro)
      "$@"
      return
      ;;
  esac
  if (($# == 0)); then
    basename -s .cc tests/bench/*_bench.cc
    return
  fi
  [[ $1 == *_bench && -e tests/bench/$1.cc ]] || die "unknown benchmark '$1'; ./dev bench lists them"
  compile release "$1"
  exec "$folder/$1" "${@:2}"
}

micro() {
  local name
  compile release average_bench nn_bench
  say "'Library was built as DEBUG' can be ignored: the timed loops are in our own programs"
  for name in average_bench nn_bench; do
    "build/release/tests/bench/$name" "$@"
  done
}

gpt() {
  compile release grapevine grapevine-worker
  tools pytorch
  PYTHONPATH=$root/python "$python/bin/python" tests/bench/gpt.py --grapevine "$root/build/release/grapevine" "$@"
}

large() {
  compile release grapevine grapevine-worker
  tools pytorch
  "$python/bin/python" tests/bench/large.py "$@"
}

learning() {
  compile release grapevine grapevine-worker
  tools frameworks
  [[ $* != *--plot* ]] || "$python/bin/python" -m pip install --quiet matplotlib
  PYTHONPATH=$root/python "$python/bin/python" -u tests/bench/learning.py "$@"
}

peers() {
  local needed
  compile release grapevine grapevine-worker learner_bench exchange_bench
  tools pytorch
  needed=$("$python/bin/python" tests/bench/peers.py --requirements "$@")
  [[ $needed != hivemind==* ]] || "$python/bin/python" -m pip install --quiet "$needed" || say "$needed could not be installed; continuing without it"
  exec "$python/bin/python" tests/bench/peers.py "$@"
}

pytorch() {
  compile release grapevine grapevine-worker
  tools pytorch
  "$python/bin/python" tests/bench/pytorch.py "$@"
}

storm() {
  local needed
  compile release grapevine grapevine-worker
  tools pytorch
  local -x PYTHONPATH=$root/python${PYTHONPATH:+:$PYTHONPATH}
  mapfile -t needed < <("$python/bin/python" tests/bench/storm.py --requirements "$@")
  [[ ${needed[0]:-} != torchft==* ]] || "$python/bin/python" -m pip install --quiet "${needed[@]}" ||
    say "${needed[0]} could not be installed; continuing without it"
  exec "$python/bin/python" -u tests/bench/storm.py "$@"
}

unlike() {
  compile release grapevine grapevine-worker
  tools pytorch
  "$python/bin/python" tests/bench/unlike.py "$@"
}

gpu-check() {
  (($# == 0)) || die "usage: ./dev gpu-check"
  build cuda grapevine grapevine-worker learner_bench exchange_bench conformance_backend_cuda_test
  (wheel)
  PATH=$packaging/bin:$PATH python3 tests/gpu/pack.py build/wheel/*.whl build/cuda build/gpu-check.pyz
  say "built build/gpu-check.pyz; on a machine with a GPU and PyTorch, run: python gpu-check.pyz"
}
