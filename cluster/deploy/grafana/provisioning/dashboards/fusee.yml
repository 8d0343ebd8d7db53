# Copy this file to /etc/grafana/provisioning/dashboards/, and the dashboards to the path below.
apiVersion: 1
providers:
  - name: fusee
    folder: Fusee
    type: file
    allowUiUpdates: false
    options:
      path: /var/lib/grafana/dashboards/fusee
