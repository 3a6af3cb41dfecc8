# The development container: Debian 12 with the build dependencies, and a user who may use sudo.
# docs/development.md says how to use it.

FROM docker.io/library/debian:bookworm-slim
ARG UID=1000
RUN apt-get update && apt-get install -y --no-install-recommends git openssh-client sudo && \
    useradd --create-home --shell /bin/bash --uid "$UID" --non-unique developer && \
    echo 'developer ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/developer
COPY --from=docker.io/mambaorg/micromamba:2 /bin/micromamba /usr/local/bin/
USER developer
ENV LANG=C.UTF-8 PATH=/home/developer/.cache/grapevine/toolchain/bin:$PATH
COPY dev /tmp/dev
RUN /tmp/dev setup programs
WORKDIR /src
