# Scrapes three brokers, and adds the labels that third-party Kafka dashboards filter on.
# Each broker needs logbus.admin.listener=:8082, which gives other machines only /metrics and the probes.
global: {scrape_interval: 15s}
rule_files: [alerts.yml]
scrape_configs:
  - job_name: logbus
    static_configs:
      - targets: ["broker1:8082", "broker2:8082", "broker3:8082"]
        labels:
          # Strimzi's dashboards select series by these Kubernetes labels.
          namespace: kafka
          container: kafka
          strimzi_io_cluster: production
          strimzi_io_name: production-kafka
          # Grafana's Kafka mixin groups by this one.
          kafka_cluster: production
    relabel_configs:
      - {source_labels: [__address__], target_label: kubernetes_pod_name, replacement: "production-$1"}
    metric_relabel_configs:
      # kafka_exporter's dashboard expects one instance per cluster, but each broker reports its own part.
      - source_labels: [__name__]
        regex: kafka_(topic|consumergroup)_.+
        target_label: instance
        replacement: production
