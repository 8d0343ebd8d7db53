global:
  scrape_interval: 5s
rule_files: [/etc/prometheus/fusee.rules.yml]
scrape_configs:
  - job_name: fusee
    honor_labels: true
    static_configs:
      - targets: ["a:7003", "b:7003", "c:7003"]
        labels: {cluster: shop}
