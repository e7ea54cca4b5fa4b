# Built from the repository's root: `docker build -f examples/deploy/Dockerfile -t chainring:local .`
FROM rust:1-bookworm AS build
WORKDIR /src
COPY . .
RUN cargo build --release --locked --bin chainring

FROM debian:bookworm-slim
COPY --from=build /src/target/release/chainring /usr/local/bin/chainring
COPY examples/deploy/healthcheck /usr/local/bin/healthcheck
RUN useradd --system --uid 1000 --home /var/lib/chainring chainring \
    && install -d -o chainring /var/lib/chainring
USER chainring
HEALTHCHECK --interval=10s --timeout=10s --start-period=60s \
    CMD /usr/local/bin/healthcheck
ENTRYPOINT ["chainring"]
