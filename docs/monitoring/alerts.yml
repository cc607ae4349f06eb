# Alerts for a logbus cluster, with the limits of `logbus health`. Each names the command to look with.
groups:
  - name: logbus
    rules:
      - alert: BrokerDown
        expr: up{job="logbus"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          next: logbus health
      - alert: OfflinePartitions
        expr: max(kafka_controller_kafkacontroller_offlinepartitionscount) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions have no leader"
          next: logbus isr
      - alert: NoActiveController
        # Nodes that are controllers alone have no admin daemon: leave this out where there are such.
        expr: sum(kafka_controller_kafkacontroller_activecontrollercount) != 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} active controllers"
          next: logbus quorum describe
      - alert: UnderMinIsr
        expr: sum(kafka_server_replicamanager_underminisrpartitioncount) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions refuse records: too few replicas are in sync"
          next: logbus isr
      - alert: UnderReplicated
        expr: sum(kafka_server_replicamanager_underreplicatedpartitions) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions lack a replica"
          next: logbus isr
      - alert: LogDirectoryFailed
        expr: kafka_log_logmanager_offlinelogdirectorycount > 0
        labels: {severity: critical}
        annotations:
          summary: "a log directory of {{ $labels.instance }} failed"
          next: logbus log-dirs
      - alert: DiskFills
        expr: 1 - logbus_log_dir_free_bytes / logbus_log_dir_size_bytes > 0.85
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.dir }} of {{ $labels.instance }} is {{ $value | humanizePercentage }} full"
          next: logbus report capacity
      - alert: NotCompacted
        expr: kafka_log_logcleanermanager_uncleanable_partitions_count > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} replicas of {{ $labels.instance }} cannot be compacted, and grow"
          next: logbus health
      - alert: ConsumerLag
        # A lag that cannot be measured has no series. The second part keeps the alert firing during such an outage.
        expr: >-
          max by (group, topic) (logbus_group_lag_records) > 100000
          or (max by (group, topic) (last_over_time(logbus_group_lag_records[6h])) > 100000
          unless on (group, topic) logbus_group_lag_records)
          and on () (logbus_group_lag_unknown > 0 or up{job="logbus"} == 0)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.group }} is {{ $value | humanize }} records behind on {{ $labels.topic }}"
          next: logbus lag
      - alert: LagUnknown
        expr: logbus_group_lag_unknown > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "nobody knows how far {{ $value }} groups are behind"
          next: logbus lag
      - alert: SlowRequests
        expr: >-
          histogram_quantile(0.99, sum by (instance, le) (
          rate(logbus_request_duration_seconds_bucket{request="Produce"}[5m]))) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "one in a hundred produce requests to {{ $labels.instance }} takes {{ $value | humanizeDuration }}"
          next: logbus top
      - alert: BusyBroker
        expr: kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent < 0.3
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "the threads of {{ $labels.instance }} are idle for {{ $value | humanizePercentage }} of the time only"
          next: logbus top
