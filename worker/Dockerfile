# A worker of Grapevine: its program and what that needs to run, nothing else. `./dev images` builds and tests
# it; from the root of the source, `docker build -f worker/Dockerfile .` builds the same, and with
# `--build-arg PRESET=cuda-programs` what `./dev images cuda` does: one that trains on GPUs.

FROM docker.io/library/debian:bookworm-slim AS build
ARG PRESET=programs
COPY --from=docker.io/mambaorg/micromamba:2 /bin/micromamba /usr/local/bin/
ENV PATH=/root/.cache/grapevine/toolchain/bin:$PATH
WORKDIR /src
COPY dev ./
RUN ./dev setup "$PRESET"
COPY . ./
ARG CCACHE_DIR=/root/.cache/ccache
RUN --mount=type=cache,target=/root/.cache/ccache ./dev build "$PRESET"
ARG SOURCE_DATE_EPOCH=0
RUN images/assemble.py grapevine-worker /image

FROM scratch
COPY --from=build /image/ /
USER 65532:65532
# Which parts of the GPU's driver the container runtime mounts, and the folders where GKE and Red Hat's systems put
# them: the loader does not search these by default.
ENV NVIDIA_DRIVER_CAPABILITIES=compute,utility LD_LIBRARY_PATH=/usr/local/nvidia/lib64:/usr/lib64
ENTRYPOINT ["/usr/bin/grapevine-worker"]
ARG VERSION=unknown
ARG REVISION=unknown
LABEL org.opencontainers.image.title="Grapevine worker" \
      org.opencontainers.image.description="Trains one replica of a built-in model and averages it with other Grapevine workers" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="$VERSION" \
      org.opencontainers.image.revision="$REVISION"
