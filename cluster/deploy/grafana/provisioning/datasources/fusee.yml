# Copy this file to /etc/grafana/provisioning/datasources/, unless Grafana knows your Prometheus.
apiVersion: 1
datasources:
  - name: Fusee Prometheus
    uid: fusee-prometheus
    type: prometheus
    access: proxy
    url: http://127.0.0.1:9090
    jsonData:
      timeInterval: 15s # The scrape interval, from which Grafana derives $__rate_interval.
