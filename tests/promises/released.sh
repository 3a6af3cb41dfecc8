# shellcheck shell=bash
# Part of ./dev: runs the examples and whole-job tests of earlier releases against today's programs.

# released [RELEASE [KIND [WORD...]]]
released() {
  local releases kinds=(python programs machines cluster) release kind status=0 log=build/released/output.log
  mapfile -t releases < <(dirname tests/promises/*/tests.toml | xargs basename -a)
  (($# < 1)) || [[ " ${releases[*]} " == *" $1 "* ]] || die "the release must be one of ${releases[*]}, got '$1'"
  (($# < 2)) || [[ " ${kinds[*]} " == *" $2 "* ]] || die "the kind must be one of ${kinds[*]}, got '$2'"
  (($# < 1)) || releases=("$1")
  (($# < 2)) || kinds=("$2")
  build release grapevine grapevine-worker
  tools frameworks control-plane chart monitoring
  wheel_is_current || (wheel)
  mkdir -p build/released && : >"$log"
  for release in "${releases[@]}"; do
    "$python/bin/python" -B tests/promises/released.py unpack "$release"
    for kind in "${kinds[@]}"; do
      set +e # the other kinds run even if one fails; `||` would switch -e off in the subshell too
      (
        set -e
        run_released "$release" "$kind" "${@:3}"
      ) | tee -a "$log"
      ((PIPESTATUS[0] == 0)) || status=1
      set -e
    done
  done
  say "summary"
  grep -E '^(BROKEN:|release [0-9.]+,) ' "$log"
  return $status
}

# run_released RELEASE KIND [WORD...]
run_released() {
  local run=("$python/bin/python" -B -u tests/promises/released.py run "$@")
  case $2 in
    machines) on_machines "${run[@]}" ;;
    cluster) on_new_cluster "${run[@]}" ;;
    *) GRAPEVINE_KUBERNETES=$kubernetes PATH=$PATH:/usr/sbin "${run[@]}" ;;
  esac
}
