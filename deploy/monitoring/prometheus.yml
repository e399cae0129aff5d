# How Prometheus finds the nodes: three on one machine here. The rules and the dashboard expect the job's name and, if
# there are several clusters, the label `cluster`.
# For a cluster of `holdfast setup`, use the job in holdfast-setup/prometheus.yml instead.
# Run: prometheus --config.file=deploy/monitoring/prometheus.yml
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files:
  - alerts.yml
scrape_configs:
  - job_name: holdfast
    static_configs:
      - targets: ["127.0.0.1:8379", "127.0.0.1:8380", "127.0.0.1:8381"] # the HTTP ports
        labels: {cluster: main}
    # If clients need a login (see docs/details/monitoring.md):
    # basic_auth: {username: holdfast-metrics, password_file: prometheus-password}
    # With http-tls:
    # scheme: https
    # tls_config: {ca_file: ca.crt}
