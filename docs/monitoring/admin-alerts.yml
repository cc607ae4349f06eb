# Alert rules for the clusters that `logbus admin` watches. The health checks supply the thresholds and the words.
# The `next` annotation is the first command to run.
# `keep_firing_for` keeps an alert open while the daemon restarts, and delays its end by as much. It needs Prometheus 2.42.
groups:
  - name: logbus-admin
    rules:
      - alert: AdminDaemonDown
        expr: up{job="logbus-admin"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "logbus admin on {{ $labels.instance }} cannot be scraped, so its clusters are not monitored"
          next: logbus health
      - alert: ClusterDown
        expr: logbus_cluster_up == 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.cluster }} does not respond"
          next: logbus doctor
      - alert: ClusterBrokerDown
        expr: logbus_broker_state{state="up"} == 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Broker {{ $labels.broker }} of {{ $labels.cluster }} is unreachable or fenced"
          next: logbus brokers describe {{ $labels.broker }}
      # The detail is looked up, because as a label it would restart `for` whenever it changes.
      - alert: HealthCheckFails
        # A harmless burst can exceed the limit in records. GroupNotKeepingUp covers the groups.
        expr: logbus_health_check_level{level="fail", check!="consumer lag"} == 1
        for: 5m
        keep_firing_for: 5m
        labels: {severity: critical}
        annotations: &health
          summary: >-
            {{ $labels.cluster }}: {{ $labels.check }}:
            {{ with printf "logbus_health_check_info{cluster=%q,check=%q}" $labels.cluster $labels.check | query -}}
            {{ . | first | label "detail" }}{{ end }}
          next: >-
            {{ with printf "logbus_health_check_info{cluster=%q,check=%q}" $labels.cluster $labels.check | query -}}
            {{ . | first | label "next" }}{{ end }}
      - alert: HealthCheckWarns
        expr: logbus_health_check_level{level="warn"} == 1
        for: 15m
        keep_firing_for: 5m
        labels: {severity: warning}
        annotations: *health
      - alert: ClusterOfflinePartitions
        # The health checks of a large cluster run only every few minutes.
        expr: kafka_controller_kafkacontroller_offlinepartitionscount{job="logbus-admin"} > 0
        for: 1m
        keep_firing_for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Offline partitions in {{ $labels.cluster }}: {{ $value }}"
          next: logbus topics describe --unavailable
      - alert: ClusterStatusUnknown
        expr: >-
          (logbus_health_up == 0 or logbus_cluster_data_complete{data=~"brokers|partitions|groups"} == 0)
          and on (cluster, instance) logbus_cluster_up == 1
        for: 10m
        keep_firing_for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.cluster }}: the {{ or $labels.data "health checks" }} are missing or incomplete'
          next: logbus health
      - alert: GroupNotKeepingUp
        # The verdict is dropped, so that a change from one failing verdict to another does not restart `for`.
        # A loss fails the verdict too. If it is the group's only failure, GroupLostRecords covers it.
        expr: >-
          max by (cluster, group) (logbus_group_verdict{level="fail"})
          unless on (cluster, group) label_replace(
            logbus_finding{kind="unread-deleted"}
            unless on (cluster, subject) logbus_finding{kind=~"group-.*|high-lag", level="fail"},
            "group", "$1", "subject", "(.*)")
        for: 5m
        keep_firing_for: 5m
        labels: {severity: critical}
        annotations:
          summary: >-
            Group {{ $labels.group }} in {{ $labels.cluster }}:
            {{ with printf "logbus_group_verdict{cluster=%q,group=%q}" $labels.cluster $labels.group | query -}}
            {{ . | first | label "verdict" }}{{ end }}
          next: logbus lag
      - alert: GroupLostRecords
        expr: max by (cluster, group) (label_replace(logbus_finding{kind="unread-deleted"}, "group", "$1", "subject", "(.*)"))
        for: 1m
        keep_firing_for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Group {{ $labels.group }} in {{ $labels.cluster }} lost records to deletion before it read them"
          next: logbus lag
      - alert: GroupLagUnknown
        expr: logbus_group_lag_unknown{job="logbus-admin"} > 0
        for: 5m
        keep_firing_for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Consumer groups with unknown lag in {{ $labels.cluster }}: {{ $value }}"
          next: logbus lag
      - alert: ConnectDown
        expr: logbus_connect_up == 0
        for: 5m
        keep_firing_for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Kafka Connect{{ with $labels.connect_cluster }} cluster {{ . }}{{ end }} of {{ or $labels.cluster $labels.instance }} does not respond"
          next: logbus connect list
      - alert: ProbeFails
        expr: >-
          increase(logbus_probe_records_failed_total[5m]) / increase(logbus_probe_records_total[5m]) > 0.1
        for: 2m
        keep_firing_for: 5m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $value | humanizePercentage }} of the probe's writes to broker {{ $labels.broker }}
            of {{ $labels.cluster }} fail
          next: logbus brokers describe {{ $labels.broker }}
      - alert: ProbeRecordsLost
        expr: increase(logbus_probe_records_lost_total[15m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "Broker {{ $labels.broker }} of {{ $labels.cluster }} acknowledged a record that cannot be consumed"
          next: logbus health
      - alert: ProbeSlow
        expr: histogram_quantile(0.99, rate(logbus_probe_end_to_end_latency_seconds_bucket[10m])) > 1
        for: 10m
        keep_firing_for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            End-to-end p99 latency through broker {{ $labels.broker }} of {{ $labels.cluster }}
            is {{ $value | humanizeDuration }}
          next: logbus top
      - alert: ProbeNotRunning
        expr: logbus_probe_up == 0 and on (cluster, instance) logbus_cluster_up == 1
        for: 10m
        keep_firing_for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The probe cannot set up its topic in {{ $labels.cluster }}; the daemon's log has the cause"
          next: logbus topics list
