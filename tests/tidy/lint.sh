# shellcheck shell=bash
# Part of ./dev: runs the formatters and linters.

lint() {
  case ${1:-} in
    '')
      lint_texts
      lint_sources < <(find api base cli operator worker tests -name '*.cc' | sort)
      ;;
    quick) lint_texts ;;
    since)
      git rev-parse --quiet --verify "${2:-}^{commit}" >/dev/null || die "usage: ./dev lint since COMMIT"
      lint_sources "$(lines_since "$2")" < <(git diff --diff-filter=d --name-only "$2" -- '*.cc')
      ;;
    *) die "usage: ./dev lint [quick | since COMMIT]" ;;
  esac
}

lint_texts() {
  local sources
  require_packages clang-format-16 shellcheck
  tools frameworks lint
  say "checking the format, the scripts, the workflows and the Python code"
  mapfile -t sources < <(find api base cli operator worker tests -name '*.cc' -o -name '*.cu' -o -name '*.h')
  clang-format-16 --dry-run -Werror "${sources[@]}"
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

# lint_sources [LINES] <sources: runs clang-tidy on them; with LINES, it reports only findings in those.
lint_sources() {
  local sources
  mapfile -t sources # first: installing and building may read standard input
  dependencies tidy
  compile tidy api_grpc cli_nodes_grpc_service tests_main # generated headers
  # Only those that this preset compiles: not what needs CUDA.
  mapfile -t sources < <(
    printf '%s\n' "${sources[@]}" |
      grep -Fxf <(sed -n "s|^  \"file\": \"$root/\(.*\)\",\?$|\1|p" build/tidy/compile_commands.json)
  )
  say "clang-tidy: ${#sources[@]} sources"
  ((${#sources[@]} > 0)) || return 0
  printf '%s\0' "${sources[@]}" | xargs -0 -n 1 -P "$(nproc)" bash -c '
    clang-tidy-16 -p build/tidy --quiet --line-filter="$1" "$2" 2> >(grep -v "warnings generated" >&2)
  ' clang-tidy "${1:-}" || die "clang-tidy reported findings"
}
