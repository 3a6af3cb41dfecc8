# shellcheck shell=bash
# Part of ./dev: builds the wheel and the images.

# --- wheel --------------------------------------------------------------------------------------

wheel() {
  [[ $* == '' || $* == small ]] || die "usage: ./dev wheel [small]"
  (($# > 0)) || dependencies programs
  environment "$packaging" "${packaging_packages[@]}" || die "the tools that build wheels could not be installed"
  local PATH=$packaging/bin:$PATH built=build/wheel
  (($# > 0)) || rm -rf $built
  rm -rf $built/small
  GRAPEVINE_SMALL_WHEEL=1 python -m pip wheel --quiet --no-deps --no-build-isolation --wheel-dir $built/small . ||
    die "the small wheel could not be built"
  say "built $(ls $built/small/*.whl)"
  (($# == 0)) || return 0
  say "building the two programs for the wheel; this takes a few minutes unless they are already compiled"
  compile "$(preset_of_programs)" grapevine grapevine-worker && # pip would hide the progress
    python -m pip wheel --quiet --no-deps --no-build-isolation --wheel-dir $built/local . &&
    python -B images/wheel.py $built/local/*.whl $built/local/portable &&
    mv $built/local/portable/*.whl $built || die "the wheel could not be built"
  say "built $(ls $built/*.whl)"
}

wheel_is_current() {
  local built=(build/wheel/*.whl)
  [[ -e ${built[0]} && -z $(find build/release/grapevine{,-worker} images python pyproject.toml \
    -newer "${built[0]}" -type f) ]]
}

# programs FOLDER: copies the programs, the package's library, oneDNN and GCC's libraries there. Every wheel build calls
# it, including `pip install`, so it installs no system packages.
programs() {
  local missing=() preset component
  ! command -v dpkg-query >/dev/null || mapfile -t missing < <(missing_packages "${program_packages[@]}")
  has_compilers || missing+=('GCC 16, CMake 4.4,')
  [[ -e $onednn/lib/libdnnl.so ]] || user_has_onednn || missing+=('oneDNN 3')
  ((${#missing[@]} == 0)) ||
    die "building Grapevine needs ${missing[*]}. To install them, run this in a clone of Grapevine: ./dev setup programs"
  preset=$(preset_of_programs)
  compile "$preset" grapevine grapevine-worker || return
  for component in grapevine grapevine-worker grapevine-codes libraries; do
    cmake --install build/release --component "$component" --strip --prefix "$1" || return
  done
  strip "$1"/lib/* && patchelf --force-rpath --set-rpath '$ORIGIN/../lib' "$1"/{bin,lib}/* # comes before LD_LIBRARY_PATH
}

# --- images -------------------------------------------------------------------------------------

# Uses Docker if its daemon is running, and otherwise buildah. That needs root, but no daemon and no registry: the base
# image is then built here from Debian's packages.
images() {
  local version revision time image names=(grapevine grapevine-worker)
  [[ ${1:-} != cuda ]] || names=(grapevine-worker-cuda)
  version=$(project_version)
  revision=$(git describe --always --dirty --abbrev=40 --exclude='*' 2>/dev/null) || revision=unknown
  time=$(git log -1 --format=%ct 2>/dev/null) || time=0
  mkdir -p build/images
  local with=docker needed=(binutils)
  docker info &>/dev/null || with=buildah
  [[ $with == docker ]] || needed+=(buildah mmdebstrap debian-archive-keyring)
  require_packages "${needed[@]}"
  require_toolchain
  [[ $with == docker ]] || prepare_buildah
  for image in "${names[@]}"; do
    say "building the image $image:$version with $with"
    "${with}_image" "$image" || die "the image $image could not be built"
    python3 images/archive.py "build/images/$image.tar" "usr/share/sbom/${image%-cuda}.spdx.json" \
      >"build/images/$image.spdx.json"
  done
  [[ $with == docker ]] || prune_buildah
  say "checking the images"
  as_root env PATH="$PATH" python3 tests/images/images_test.py build/images "${names[@]}"
}

# Sets arguments, which both builders understand.
image_arguments() {
  local folder=operator
  [[ $1 == grapevine ]] || folder=worker
  arguments=(--file "$folder/Dockerfile" --build-arg VERSION="$version"
    --build-arg REVISION="$revision" --build-arg SOURCE_DATE_EPOCH="$time")
  [[ $1 != *-cuda ]] || arguments+=(--build-arg PRESET=cuda-programs)
}

docker_image() {
  local arguments
  image_arguments "$1"
  docker build "${arguments[@]}" --tag "$1:$version" . &&
    docker save --output "build/images/$1.tar" "$1:$version"
}

buildah_image() {
  local arguments name=docker.io/library/$1:$version
  image_arguments "$1"
  arguments+=(--layers --isolation chroot --network host --pull=never --from "$base"
    --identity-label=false --timestamp "$time"
    --volume "$ccache:/ccache" --build-arg CCACHE_DIR=/ccache --volume "$onednn_volume"
    --volume "$image_toolchain:/root/.cache/grapevine/toolchain:ro"
    --build-context "docker.io/mambaorg/micromamba:2=$image_toolchain/context")
  if [[ $1 == *-cuda ]]; then
    [[ -e $cuda/include/nvrtc.h ]] || install_cuda || return
    arguments+=(--volume "$cuda:/root/.cache/grapevine/cuda-13.5:ro")
  fi
  # buildah reuses the Dockerfile's cached LABEL step even if REVISION has changed, so --label sets it again.
  in_store bud "${arguments[@]}" --target build --tag "localhost/$1-build" . &&
    in_store bud "${arguments[@]}" --label "org.opencontainers.image.revision=$revision" --tag "$name" . || return
  rm -f "build/images/$1.tar.new"
  in_store push --quiet "$name" "docker-archive:build/images/$1.tar.new:$name" &&
    mv -f "build/images/$1.tar.new" "build/images/$1.tar"
}

# Runs buildah with a separate image store, beside the other caches.
in_store() {
  as_root buildah --root "$HOME/.cache/grapevine/containers" --runroot "/run/grapevine$HOME" \
    --storage-driver "$driver" "$@"
}

# Sets image_toolchain, onednn_volume, ccache, driver and base.
prepare_buildah() {
  [[ -d $toolchain/bin ]] && image_toolchain=$toolchain || image_toolchain=$toolchain-images # not on the user's PATH
  [[ -d $image_toolchain/bin ]] || toolchain=$image_toolchain install_toolchain
  install -D /dev/null "$image_toolchain/context/bin/micromamba" # with that toolchain, the Dockerfiles do not call it
  if [[ $(uname -m) == x86_64 ]]; then
    [[ -e $onednn/lib/libdnnl.so ]] || install_onednn
    onednn_volume=$onednn:/root/.cache/grapevine/onednn:ro
  else # a oneDNN built on this machine may need a newer glibc than Debian 12's, so the first image builds one for both
    mkdir -p "$onednn-for-images"
    onednn_volume=$onednn-for-images:/root/.cache/grapevine
  fi
  ccache=${CCACHE_DIR:-$HOME/.cache/ccache}
  mkdir -p "$ccache" "$HOME/.cache/grapevine"
  exec 9>"$HOME/.cache/grapevine/containers.lock"
  flock 9 || die "the image store could not be locked"
  driver=overlay
  in_store info &>/dev/null || driver=vfs # slower, but works on every file system
  in_store rm --all >/dev/null # containers of interrupted builds
  base=localhost/debian-12:$(printf '%s\n' "$(date +%Y-%m)" "${program_packages[@]}" | sha256sum | head -c 12)
  in_store inspect --type image "$base" &>/dev/null || make_base
}

# The base is rebuilt monthly, to include security updates. It has all packages for building, so only this machine's
# apt needs to know the mirrors and proxies.
make_base() {
  say "building the Debian 12 base image"
  local container mount mirrors options=()
  mapfile -t mirrors < <(debian_mirrors)
  mapfile -t options < <(apt-config dump Acquire::http::Proxy Acquire::https::Proxy |
    sed -nE 's/^Acquire::https?::Proxy\S* "[^"]+";$/--aptopt=&/p')
  ((${#mirrors[@]} > 0)) || options+=(--keyring=/usr/share/keyrings/debian-archive-keyring.gpg)
  in_store rmi --all --force &>/dev/null || true
  container=$(in_store from scratch) && mount=$(in_store mount "$container") || die "the base image could not be built"
  as_root mmdebstrap --quiet --variant=minbase --include="$(IFS=,; printf '%s' "${program_packages[*]}")" \
    --dpkgopt='path-exclude=/usr/share/man/*' --dpkgopt='path-exclude=/usr/share/locale/*' \
    "${options[@]}" bookworm "$mount" "${mirrors[@]}" >&2 || die "the base image could not be built"
  in_store umount "$container" >/dev/null
  in_store commit --quiet --rm "$container" "$base" >/dev/null
}

# The mirrors that this machine's apt uses for Debian 12, if any.
debian_mirrors() {
  apt-get indextargets --format '$(ORIGIN) deb $(REPO_URI) $(RELEASE) $(COMPONENT)' 'Identifier: Packages' |
    sed -nE 's/^(Debian|\$\(ORIGIN\)) (deb .* bookworm(-updates|-security)? main)$/\2/p' | sort -u
}

# Keeps only the base, the last images and their layers.
prune_buildah() {
  in_store rmi --prune >/dev/null
  ((EUID == 0)) || as_root chown -R --from=0 "$(id -u):$(id -g)" "$ccache" build/images
  ! command -v podman >/dev/null || for image in "${names[@]}"; do
    podman load --quiet --input "build/images/$image.tar"
  done
}
