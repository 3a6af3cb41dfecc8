# shellcheck shell=bash
# Part of ./dev: runs the formatters and linters.

lint() {
  case ${1:-} in
    '')
      lint_texts
      lint_all_sources
      check_each_source_alone
      ;;
    quick) lint_texts ;;
    since)
      git rev-parse --quiet --verify "${2:-}^{commit}" >/dev/null || die "usage: ./dev lint since COMMIT"
      lint_changes "$2"
      ;;
    *) die "usage: ./dev lint [quick | since COMMIT]" ;;
  esac
}

lint_texts() {
  local sources
  require_packages clang-format-22 shellcheck
  tools frameworks lint
  say "checking the format, the scripts, the workflows and the Python code"
  mapfile -t sources < <(find api base cli operator worker tests -name '*.cc' -o -name '*.cu' -o -name '*.h')
  clang-format-22 --dry-run -Werror "${sources[@]}"
  shellcheck --severity=warning --external-sources --check-sourced --source-path=SCRIPTDIR \
    dev .ci/run tests/cluster/cluster.sh
  "$kubernetes/actionlint" .github/workflows/*.yml
  "$python/bin/ruff" check --cache-dir build/ruff examples images python tests
  "$python/bin/mypy" --cache-dir "$HOME/.cache/grapevine/mypy" # reading PyTorch takes minutes
}

# lines_since COMMIT: prints the lines written after it, in the form that clang-tidy takes.
lines_since() {
  git diff --diff-filter=d -U0 "$1" -- '*.cc' '*.h' | awk '
    /^\+\+\+ / { file = substr($2, 3) }
    /^@@ / {
      split(substr($3, 2) ",1", at, ",") # its first line, and how many it has; one if nothing is said
      if (at[2] > 0) lines[file] = lines[file] ",[" at[1] "," at[1] + at[2] - 1 "]"
    }
    END {
      for (file in lines) all = all ",{\"name\":\"" file "\",\"lines\":[" substr(lines[file], 2) "]}"
      print "[" substr(all, 2) "]"
    }'
}

# Most of clang-tidy's time goes into the libraries' headers, so it reads the files of the unity build.
lint_all_sources() {
  local sources
  prepare_for_clang asan-ubsan
  mapfile -t sources < <(compiled_by asan-ubsan | grep -v '\.pb\.cc$')
  run_clang_tidy asan-ubsan '' "${sources[@]}"
}

# The unity build hides a missing #include.
check_each_source_alone() {
  prepare_for_clang tidy
  say "parsing each source by itself"
  compiled_by tidy | grep -v '^build/' | xargs -n 1 -P "$(nproc)" clang-check-22 -p build/tidy ||
    die "some sources do not compile by themselves"
}

# lint_changes COMMIT
lint_changes() {
  local sources
  prepare_for_clang tidy
  mapfile -t sources < <(git diff --diff-filter=d --name-only "$1" -- '*.cc' | grep -Fxf <(compiled_by tidy))
  run_clang_tidy tidy "$(lines_since "$1")" "${sources[@]}"
}

# prepare_for_clang PRESET: makes the generated and the precompiled headers.
prepare_for_clang() {
  dependencies tidy
  compile "$1" api_grpc cli_nodes_grpc_service worker_checkpoint_proto operator_web_files tests_main
}

# compiled_by PRESET: prints its C++ sources. Those that need CUDA are not among them.
compiled_by() {
  sed -n "s|^  \"file\": \"$root/\(.*\.cc\)\",\?$|\1|p" "build/$1/compile_commands.json" | sort -u
}

# run_clang_tidy PRESET LINES [SOURCE...]: unless LINES is empty, it reports only findings in those.
run_clang_tidy() {
  say "clang-tidy: $(($# - 2)) files"
  (($# > 2)) || return 0
  printf '%s\0' "${@:3}" | xargs -0 -n 1 -P "$(nproc)" bash -c '
    clang-tidy-22 -p "build/$1" --quiet --line-filter="$2" "$3" 2> >(grep -v "warnings generated" >&2)
  ' clang-tidy "$1" "$2" || die "clang-tidy reported findings"
}
