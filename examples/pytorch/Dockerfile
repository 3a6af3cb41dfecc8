# An image for the pods of cifar10.yaml and fsdp.yaml. Build it from the repository's root:
#   ./dev wheel && docker build --build-context wheel=build/wheel --tag cifar10 examples/pytorch
FROM python:3.15-slim
COPY --from=wheel *.whl /tmp/
RUN pip install --no-cache-dir torch torchvision /tmp/*.whl
WORKDIR /app
COPY *.py ./
USER 65532:65532
