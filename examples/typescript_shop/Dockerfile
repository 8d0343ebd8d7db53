# From the repository's root:
#   make bundle examples/typescript_shop/dist/main.js
#   docker build -f examples/typescript_shop/Dockerfile -t typescript-shop:1 .
FROM node:26-slim
COPY dist/fusee /opt/fusee
# The shop links to the SDK in the clone, so both keep their places.
COPY typescript/package.json /app/typescript/package.json
COPY typescript/dist /app/typescript/dist
COPY examples/typescript_shop /app/examples/typescript_shop
ENV PATH=/opt/fusee/bin:$PATH HOST=0.0.0.0
USER 10001:10001
EXPOSE 7001 7003 8000
CMD ["node", "/app/examples/typescript_shop/dist/main.js"]
