# From the repository root: docker build -f packaging/Dockerfile -t klog .
FROM rust:1.100-bookworm AS build
WORKDIR /source
COPY . .
RUN cargo build --release --locked --bin klog

FROM debian:bookworm-slim
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /source/target/release/klog /usr/local/bin/
# The apache/kafka and Confluent images use the same user id and volume path. Bitnami volumes are mounted at /bitnami/kafka.
RUN useradd --uid 1000 --create-home klog && install -d -o klog -g klog /var/lib/kafka/data /bitnami/kafka
USER 1000
WORKDIR /home/klog
ENV KLOG_DATA=/var/lib/kafka/data
VOLUME /var/lib/kafka/data
EXPOSE 9092
ENTRYPOINT ["klog", "serve", "--env"]
