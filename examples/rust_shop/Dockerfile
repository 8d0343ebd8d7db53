# From the repository's root:
#   make bundle && cargo build --release --manifest-path examples/rust_shop/Cargo.toml
#   docker build -f examples/rust_shop/Dockerfile -t rust-shop:1 .
FROM debian:13-slim
COPY dist/fusee /opt/fusee
COPY examples/target/release/shop /usr/local/bin/shop
ENV PATH=/opt/fusee/bin:$PATH HOST=0.0.0.0
USER 10001:10001
EXPOSE 7001 7003 8000
CMD ["shop"]
