# From the repository's root: make wheels && docker build -f examples/shop/Dockerfile -t shop dist/wheels
FROM python:3.15-slim
COPY *.whl /wheels/
RUN pip install --no-cache-dir "$(ls /wheels/fusee-*.whl)[server,web,backup]" /wheels/fusee_example_shop-*.whl \
    && useradd --uid 10001 --user-group fusee \
    && install --directory --owner fusee --group fusee /var/lib/fusee /etc/fusee/tls
USER 10001:10001
EXPOSE 7001 7003 8000
CMD ["uvicorn", "shop.app:app", "--host", "0.0.0.0", "--port", "8000", "--no-access-log"]
