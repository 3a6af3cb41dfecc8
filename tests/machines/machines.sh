# shellcheck shell=bash
# Part of ./dev: runs the tests that have several machines.

machines() {
  local kind=test
  [[ $* != bench ]] || { kind=bench && shift; }
  require_packages iproute2 iptables munge procps slurm-client slurmctld slurmd
  dependencies "$(preset_of_programs)"
  compile "$(preset_of_programs)" grapevine grapevine-worker
  tools pytorch
  # The kernel removes all that the tests have made when their first process ends.
  as_root unshare --net --pid --mount-proc --kill-child \
    env PATH="$root/build/release:$python/bin:/usr/sbin:$PATH" PYTHONPATH="$root/python" \
    PYTHONDONTWRITEBYTECODE=1 GRAPEVINE_MNIST="${GRAPEVINE_MNIST:-}" GRAPEVINE_CIFAR10="${GRAPEVINE_CIFAR10:-}" \
    sh -ec 'mount -t tmpfs none /run; "$@"' sh python3 -m unittest discover -v -s tests/machines -p "*_$kind.py" "${@/#/-k}"
}
