# The example shop as a group of three replicas on one machine, for trying it out.
# cluster/deploy/README.md has the steps.
name: shop

x-environment: &environment
  FUSEE_DIR: /var/lib/fusee/data
  FUSEE_HEALTH: 0.0.0.0:7003
  FUSEE_ON_STOP: exit
  FUSEE_ACCEPT_UNKNOWN_WORKFLOWS: "true"
  FUSEE_CLUSTER_NAME: shop
  FUSEE_CLUSTER_REPLICAS: a=172.29.70.11:7001,b=172.29.70.12:7001,c=172.29.70.13:7001
  # No TLS: the peer port is not published, so only this machine and these containers reach it.
  FUSEE_CLUSTER_PLAIN: "true"

x-replica: &replica
  image: shop
  pull_policy: never
  restart: unless-stopped
  stop_grace_period: 60s
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  healthcheck:
    test: [CMD, python, -c, "from urllib.request import urlopen; urlopen('http://127.0.0.1:7003/startupz')"]
    interval: 5s
    start_period: 60s

services:
  a:
    <<: *replica
    environment: {<<: *environment, FUSEE_CLUSTER_ME: a}
    volumes: ["a:/var/lib/fusee"]
    ports: ["127.0.0.1:8001:8000"]
    networks:
      default: {ipv4_address: 172.29.70.11}
  b:
    <<: *replica
    environment: {<<: *environment, FUSEE_CLUSTER_ME: b}
    volumes: ["b:/var/lib/fusee"]
    ports: ["127.0.0.1:8002:8000"]
    networks:
      default: {ipv4_address: 172.29.70.12}
  c:
    <<: *replica
    environment: {<<: *environment, FUSEE_CLUSTER_ME: c}
    volumes: ["c:/var/lib/fusee"]
    ports: ["127.0.0.1:8003:8000"]
    networks:
      default: {ipv4_address: 172.29.70.13}

  prometheus:
    profiles: [monitoring]
    image: prom/prometheus:v3.5.0
    volumes:
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../prometheus/fusee.rules.yml:/etc/prometheus/fusee.rules.yml:ro
    ports: ["127.0.0.1:9090:9090", "127.0.0.1:3000:3000"]

  grafana:
    profiles: [monitoring]
    image: grafana/grafana:12.1.0
    # The provisioned data source expects Prometheus on loopback.
    network_mode: service:prometheus
    volumes:
      - ../grafana/provisioning:/etc/grafana/provisioning:ro
      - ../grafana/dashboards:/var/lib/grafana/dashboards/fusee:ro

networks:
  default:
    ipam:
      config:
        # The range keeps the other containers away from the replicas' fixed addresses.
        - {subnet: 172.29.70.0/24, ip_range: 172.29.70.128/25}

volumes:
  a:
  b:
  c:
