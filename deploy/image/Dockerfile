# The image of Veltrix. Build it in the root of a checkout:
#   docker build --file deploy/image/Dockerfile --tag veltrix .     (podman build: with --format docker)
# With buildx, --platform linux/amd64,linux/arm64 builds both.
ARG BASE=python:3.13-slim
ARG GO=golang:1.26

FROM ${GO} AS litestream
RUN CGO_ENABLED=0 GOBIN=/tmp/litestream/bin /usr/local/go/bin/go install -ldflags=-s \
    github.com/benbjohnson/litestream/cmd/litestream@v0.5.18

FROM ${BASE} AS build
ENV PIP_DISABLE_PIP_VERSION_CHECK=1 PIP_NO_CACHE_DIR=1 PIP_ROOT_USER_ACTION=ignore
WORKDIR /src
COPY requirements.lock requirements-image.lock ./
RUN python3 -m venv /build && /build/bin/pip install --quiet --require-hashes -r requirements.lock \
    && python3 -m venv --without-pip /opt/veltrix \
    && /build/bin/pip --python /opt/veltrix/bin/python install --quiet --require-hashes -r requirements-image.lock
COPY pyproject.toml requirements-patroni.lock README.md LICENSE ./
COPY src src
COPY deploy deploy
COPY docs docs
COPY scripts/build_hook.py scripts/
ARG REVISION=
RUN SOURCE_COMMIT=$REVISION /build/bin/python -m hatchling build --target wheel --directory /dist \
    && /build/bin/pip --python /opt/veltrix/bin/python install --quiet --no-deps /dist/*.whl

FROM ${BASE}
ARG VERSION=unknown
ARG REVISION=unknown
LABEL org.opencontainers.image.title="Veltrix" \
      org.opencontainers.image.description="Takes registrations for events and notifies people about them" \
      org.opencontainers.image.licenses="Apache-2.0 AND OFL-1.1 AND MIT AND BSD-2-Clause AND BSD-3-Clause AND ISC AND PSF-2.0 AND MPL-2.0 AND LGPL-2.1-or-later AND LGPL-3.0-or-later" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}"
# With these, names in every script can be read on tickets and invoices.
RUN apt-get update -qq \
    && apt-get install --yes -qq --no-install-recommends fonts-noto-core fonts-wqy-microhei >/dev/null \
    && rm -rf /var/lib/apt/lists/*
COPY --from=litestream --chown=0:0 /tmp/litestream/bin/litestream /usr/local/bin/
COPY --from=build /opt/veltrix /opt/veltrix
RUN mkdir -m 700 /var/lib/veltrix && chown 10001:10001 /var/lib/veltrix
ENV PATH=/opt/veltrix/bin:$PATH \
    PYTHONDONTWRITEBYTECODE=1 \
    VELTRIX_DATA_DIRECTORY=/var/lib/veltrix \
    VELTRIX_HTTP_HOST=0.0.0.0 \
    VELTRIX_OPERATIONS_HOST=0.0.0.0 \
    VELTRIX_LOGGING_FORMAT=json
USER 10001:10001
WORKDIR /var/lib/veltrix
VOLUME /var/lib/veltrix
EXPOSE 8080 9090
# Of `veltrix serve` and `veltrix run registration`, or of the other services.
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s CMD ["python3", "-c", \
    "import contextlib, urllib.request as u\nfor port in (8080, 9090):\n with contextlib.suppress(OSError): u.urlopen(f'http://127.0.0.1:{port}/livez', timeout=2); raise SystemExit\nraise SystemExit(1)"]
STOPSIGNAL SIGTERM
ENTRYPOINT ["veltrix"]
CMD ["serve"]
