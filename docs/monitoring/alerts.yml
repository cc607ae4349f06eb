# Alert rules for a logbus cluster. Thresholds match the defaults of `logbus health`.
# `logbus admin` reports some of the same metrics, so its job is excluded; admin-alerts.yml has its rules.
# The `next` annotation is the first command to run.
groups:
  - name: logbus
    rules:
      - alert: BrokerDown
        expr: up{job="logbus"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Broker {{ $labels.instance }} is down or cannot be scraped"
          next: logbus health
      - alert: OfflinePartitions
        expr: max(kafka_controller_kafkacontroller_offlinepartitionscount{job!="logbus-admin"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Offline partitions (no leader): {{ $value }}"
          next: logbus isr
      - alert: NoActiveController
        # Remove this rule if you run controller-only nodes: they have no admin daemon to scrape.
        expr: sum(kafka_controller_kafkacontroller_activecontrollercount{job!="logbus-admin"}) != 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The cluster has {{ $value }} active controllers instead of 1"
          next: logbus quorum describe
      - alert: UnderMinIsr
        expr: sum(kafka_server_replicamanager_underminisrpartitioncount{job!="logbus-admin"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Partitions below min.insync.replicas, which reject acks=all writes: {{ $value }}"
          next: logbus isr
      - alert: UnderReplicated
        expr: sum(kafka_server_replicamanager_underreplicatedpartitions{job!="logbus-admin"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Under-replicated partitions: {{ $value }}"
          next: logbus isr
      - alert: LogDirectoryFailed
        expr: kafka_log_logmanager_offlinelogdirectorycount{job!="logbus-admin"} > 0
        labels: {severity: critical}
        annotations:
          summary: "A log directory on {{ $labels.instance }} is offline"
          next: logbus brokers log-dirs
      - alert: WritesStalled
        expr: logbus_log_dir_oldest_write_age_seconds > 30
        labels: {severity: critical}
        annotations:
          summary: "A write to {{ $labels.dir }} on {{ $labels.instance }} has been waiting for {{ $value | humanizeDuration }}"
          next: logbus brokers log-dirs
      - alert: BrokerDemoted
        expr: max(logbus_demoted_brokers) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Brokers that are demoted for being far slower than their peers: {{ $value }}"
          next: logbus health
      - alert: RecordsLost
        expr: logbus_log_lost_records > 0
        labels: {severity: critical}
        annotations:
          summary: "Replicas on {{ $labels.instance }} have lost committed records: {{ $value }}"
          next: logbus health
      - alert: DiskFills
        expr: 1 - logbus_log_dir_free_bytes{job!="logbus-admin"} / logbus_log_dir_size_bytes{job!="logbus-admin"} > 0.85
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.dir }} on {{ $labels.instance }} is {{ $value | humanizePercentage }} full"
          next: logbus report capacity
      - alert: CertificateExpiring
        # Lower the threshold of 14 days if your certificates are renewed later than that.
        expr: logbus_listener_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            The certificate of listener {{ $labels.listener }} on
            {{ with $labels.controller }}controller {{ . }}{{ else }}{{ $labels.instance }}{{ end }}
            has {{ $value | humanizeDuration }} left
          next: logbus doctor
      - alert: NotCompacted
        expr: kafka_log_logcleanermanager_uncleanable_partitions_count > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Uncleanable partitions on {{ $labels.instance }}, which grow without compaction: {{ $value }}"
          next: logbus health
      - alert: ConsumerLag
        # A lag that cannot be measured has no series. The second part keeps the alert firing during such an outage.
        expr: >-
          max by (group, topic) (logbus_group_lag_records{job!="logbus-admin"}) > 100000
          or (max by (group, topic) (last_over_time(logbus_group_lag_records{job!="logbus-admin"}[6h])) > 100000
          unless on (group, topic) logbus_group_lag_records{job!="logbus-admin"})
          and on () (logbus_group_lag_unknown{job!="logbus-admin"} > 0 or up{job="logbus"} == 0)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} lags by {{ $value | humanize }} records on topic {{ $labels.topic }}"
          next: logbus lag
      - alert: LagUnknown
        expr: logbus_group_lag_unknown{job!="logbus-admin"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Consumer groups with unknown lag on {{ $labels.instance }}: {{ $value }}"
          next: logbus lag
      - alert: SlowRequests
        expr: >-
          histogram_quantile(0.99, sum by (instance, le) (
          rate(logbus_request_duration_seconds_bucket{request="Produce"}[5m]))) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Produce p99 latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          next: logbus top
      - alert: BusyBroker
        expr: kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent < 0.3
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Request handlers on {{ $labels.instance }} are only {{ $value | humanizePercentage }} idle"
          next: logbus top
