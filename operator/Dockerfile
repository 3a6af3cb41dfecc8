# The operator of Grapevine: its program and what that needs to run, nothing else. `./dev images` builds and tests
# it; from the root of the source, `docker build -f operator/Dockerfile .` builds the same.

FROM docker.io/library/debian:bookworm-slim AS build
COPY --from=docker.io/mambaorg/micromamba:2 /bin/micromamba /usr/local/bin/
ENV PATH=/root/.cache/grapevine/toolchain/bin:$PATH
WORKDIR /src
COPY dev ./
RUN ./dev setup programs
COPY . ./
ARG CCACHE_DIR=/root/.cache/ccache
RUN --mount=type=cache,target=/root/.cache/ccache ./dev build programs
ARG SOURCE_DATE_EPOCH=0
RUN images/assemble.py grapevine /image

FROM scratch
COPY --from=build /image/ /
USER 65532:65532
ENTRYPOINT ["/usr/bin/grapevine"]
CMD ["operator"]
ARG VERSION=unknown
ARG REVISION=unknown
LABEL org.opencontainers.image.title="Grapevine operator" \
      org.opencontainers.image.description="The Kubernetes operator of Grapevine, which trains neural networks by gossip (AD-PSGD)" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="$VERSION" \
      org.opencontainers.image.revision="$REVISION"
