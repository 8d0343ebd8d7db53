---
fusee_cluster_name: orders

# Formatted only if it is blank. Leave it out to use the file system of /var/lib.
fusee_disk_device: /dev/nvme1n1

# Without these, the hosts run the example shop.
# fusee_command: uvicorn myapp:app --host 0.0.0.0 --port 8000
# fusee_environment: {PAYMENTS_URL: https://payments.internal}
# fusee_config: {memory_bytes: 2GiB}
