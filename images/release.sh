# shellcheck shell=bash
# Part of ./dev: builds all files of a release into build/dist. It publishes nothing.

release() {
  [[ $* == '' || $* == cuda ]] || die "usage: ./dev release [cuda]"
  local version commit
  version=$(project_version)
  commit=$(git rev-parse --quiet --verify HEAD) || die "a release must be built in a git checkout"
  require_clean_tree "$commit"
  require_chart_version
  require_tag_version
  rm -rf build/dist build/dist.partial # so that no earlier release is taken for this one
  mkdir -p build/dist.partial
  trap 'rm -rf build/dist.partial' EXIT
  (tools chart)
  "$kubernetes/helm" package charts/grapevine --destination build/dist.partial >/dev/null
  release_wheels build/dist.partial
  release_images build/dist.partial "$@"
  (cd build/dist.partial && sums=$(sha256sum -- *) && printf '%s\n' "$sums" >SHA256SUMS)
  say "checking the release"
  python3 -B tests/images/dist_test.py build/dist.partial "$version" "$commit" "$kubernetes/helm"
  require_clean_tree "$commit"
  mv build/dist.partial build/dist
  say "built Grapevine $version from commit $commit into build/dist; nothing was published"
  ls build/dist
}

# require_clean_tree COMMIT: untracked files count too, since the wheels and the chart would include them.
require_clean_tree() {
  local changes
  changes=$(git status --porcelain --untracked-files=normal)
  [[ -z $changes ]] ||
    die "a release must be built from a clean working tree; commit, stash or remove these changes:"$'\n'"$changes"
  [[ $(git rev-parse HEAD) == "$1" ]] || die "HEAD has changed during the build; run ./dev release again"
}

# require_version WHAT ACTUAL [PREFIX]
require_version() {
  [[ $2 == "${3:-}$version" ]] || die "$1 must be ${3:-}$version, the version in CMakeLists.txt, got ${2:-nothing}"
}

require_chart_version() {
  local field chart=charts/grapevine/Chart.yaml
  for field in version appVersion; do
    require_version "$field in $chart" "$(sed -nE "s/^$field: *[\"']?([^\"' ]*).*/\1/p" $chart)"
  done
}

# Only tags that look like a version count. An untagged commit is allowed, so that a release can be tested first.
require_tag_version() {
  local tag tags
  tags=$(git tag --points-at HEAD --list 'v[0-9]*' '[0-9]*.*')
  for tag in $tags; do
    require_version "the tag on HEAD" "$tag" v
  done
  [[ -n $tags ]] || say "HEAD has no tag v$version; building it anyway"
}

# release_wheels FOLDER
release_wheels() {
  local file program
  (wheel)
  for file in build/wheel/*.whl build/wheel/small/*.whl; do
    require_version "the version of $file" "$(basename "$file" | cut -d- -f2)"
    cp "$file" "$1"
  done
  for program in grapevine grapevine-worker; do
    require_version "the version of build/release/$program" "$("build/release/$program" --version | cut -d' ' -f2)"
  done
}

# release_images FOLDER [cuda]
release_images() {
  local image name names=(grapevine grapevine-worker)
  (images) # in a subshell, which holds the lock on the image store
  if (($# > 1)); then
    (images cuda)
    names+=(grapevine-worker-cuda)
  fi
  for image in "${names[@]}"; do
    name=$1/$image-$version-$(dpkg --print-architecture)
    cp "build/images/$image.tar" "$name.image.tar"
    cp "build/images/$image.spdx.json" "$name.spdx.json"
  done
}
