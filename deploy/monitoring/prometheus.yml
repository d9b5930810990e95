# Scrapes three members. Each was started with --listen-metrics-urls=http://ADDRESS:2381.
global:
  scrape_interval: 30s
rule_files:
  - alerts.yml
  # docs/operate/monitor.md says how to generate the alerts of etcd's mixin.
  # - etcd-mixin.yml
scrape_configs:
  # The mixin of etcd selects jobs whose name contains "etcd", and takes each of them for a cluster.
  - job_name: etcd
    static_configs:
      - targets: [10.0.0.1:2381, 10.0.0.2:2381, 10.0.0.3:2381]
