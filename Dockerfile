# Two stages: a compiler, then an image with one static binary.
#
#   docker build -t quire .
#   docker run --hostname quire-1 --volume quire-1:/data quire \
#       serve --bootstrap --address quire-1:9001
#
# That node draws a secret into /data, and has TLS and users: see docs/security.md.
# compose.yaml runs a cluster of three. `--target shell` builds an image that also has `sh`.

FROM rust:1.95-slim-bookworm AS build
# SQLite and the allocator are compiled from source, which needs a C compiler and make.
# Backups to S3 need the certificates, and SQL's 'localtime' needs the time zones.
RUN apt-get update \
    && apt-get install --yes --no-install-recommends ca-certificates gcc libc6-dev make tzdata \
    && rm -rf /var/lib/apt/lists/*
WORKDIR /src
COPY . .
RUN cargo rustc --profile dist --locked --bin quire -- -C target-feature=+crt-static -C strip=symbols \
    && install -D target/dist/quire /image/usr/local/bin/quire \
    && install -D --mode 0644 /etc/ssl/certs/ca-certificates.crt /image/etc/ssl/certs/ca-certificates.crt \
    && mkdir --parents /image/usr/share && cp --archive /usr/share/zoneinfo /image/usr/share \
    && install --directory --owner 10001 --group 10001 --mode 0700 /image/data \
    && install --directory --mode 1777 /image/tmp

FROM scratch AS bare
COPY --from=build /image /
ENV PATH=/usr/local/bin
USER 10001:10001
VOLUME /data
# Only a default: `data_dir` in a configuration file wins over this value.
ENV QUIRE_DATA_DIR=/data
# The import of a dump sorts in temporary files, and the root may be read-only.
ENV SQLITE_TMPDIR=/data
# Lets published and forwarded ports reach the node: see docs/docker.md.
ENV QUIRE_IN_CONTAINER=true
EXPOSE 9001
STOPSIGNAL SIGTERM
# Asks the node itself, through its control socket in /data, whether it knows a leader.
HEALTHCHECK --interval=5s --timeout=5s --start-period=30s --retries=3 \
    CMD ["quire", "health"]
ENTRYPOINT ["quire"]
CMD ["serve"]

FROM bare AS shell
COPY --from=busybox:1.37-musl /bin /bin
ENV PATH=/usr/local/bin:/bin

# The last stage is the default.
FROM bare
