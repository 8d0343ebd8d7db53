# From the repository's root:
#   make bundle && CGO_ENABLED=0 go -C examples/go_shop build -o ../../build/go_shop
#   docker build -f examples/go_shop/Dockerfile -t go-shop:1 .
FROM debian:13-slim
COPY dist/fusee /opt/fusee
COPY build/go_shop /usr/local/bin/shop
ENV PATH=/opt/fusee/bin:$PATH HOST=0.0.0.0
USER 10001:10001
EXPOSE 7001 7003 8000
CMD ["shop"]
