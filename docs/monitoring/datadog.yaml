# Reports a logbus broker under the metric names of Datadog's Kafka integration.
# Install it as conf.d/openmetrics.d/logbus.yaml in the Datadog Agent on each broker's host.
#
# An instance can give a metric only one name, whereas Datadog has a name for each request type, and others for topics.
# So there are five instances. The text after # in a URL only makes it unique, as Datadog requires.
init_config: {}

instances:
  # The broker, and Produce requests.
  - <<: &common
      namespace: kafka
      # Monitors group by the tag `instance`. Use the value that the JMX check had for this broker.
      # Add kafka_cluster_id:ID if your queries use that tag.
      tags: ["instance:kafka-localhost-8082"]
      # If /metrics needs authentication, also change the five URLs to https:
      # username: datadog
      # password: PASSWORD
      # tls_ca_cert: /etc/datadog-agent/ca.pem
      min_collection_interval: 15
      skip_proxy: true
      tag_by_endpoint: false
      exclude_labels: [quantile]
      raw_line_filters:
        # Skips the lines that no instance needs, such as those of partitions. It also skips the TYPE comments, so the
        # check sees a summary's sum and count as metrics of their own, and a counter keeps its suffix _total.
        - &unused_lines '^(?!kafka_(server|controller|network|log_logflushstats)_)'
        - 'quantile="(?!0\.99")'
    openmetrics_endpoint: http://localhost:8082/metrics#broker
    exclude_metrics_by_labels:
      topic: true
      request: ['^(?!Produce$)']
    metrics:
      # Traffic
      - kafka_server_brokertopicmetrics_bytesin_total: {name: net.bytes_in.rate, type: rate}
      - kafka_server_brokertopicmetrics_bytesout_total: {name: net.bytes_out.rate, type: rate}
      - kafka_server_brokertopicmetrics_messagesin_total: {name: messages_in.rate, type: rate}
      - kafka_server_socket_server_metrics_connection_count: {name: server.socket.connection_count, type: gauge}
      - kafka_log_logflushstats_logflushrateandtimems_count: {name: log.flush_rate.rate, type: rate}

      # Requests.
      - kafka_network_requestmetrics_requests_total: {name: request.produce.rate, type: rate}
      - kafka_network_requestmetrics_totaltimems: {name: request.produce.time.99percentile, type: gauge}
      - kafka_network_requestmetrics_totaltimems_mean: {name: request.produce.time.avg, type: gauge}
      - kafka_server_brokertopicmetrics_failedproducerequests_total: {name: request.produce.failed.rate, type: rate}
      - kafka_server_brokertopicmetrics_failedfetchrequests_total: {name: request.fetch.failed.rate, type: rate}

      # Idle threads. Despite their names, these are fractions from 0 to 1, as in Kafka.
      - kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent:
          {name: request.handler.avg.idle.pct.rate, type: gauge}
      - kafka_network_socketserver_networkprocessoravgidle_percent: {name: net.processor.avg.idle.pct.rate, type: gauge}

      # Replication
      - kafka_server_replicamanager_partitioncount: {name: replication.partition_count, type: gauge}
      - kafka_server_replicamanager_leadercount: {name: replication.leader_count, type: gauge}
      - kafka_server_replicamanager_underreplicatedpartitions:
          {name: replication.under_replicated_partitions, type: gauge}
      - kafka_server_replicamanager_underminisrpartitioncount:
          {name: replication.under_min_isr_partition_count, type: gauge}
      - kafka_server_replicamanager_isrshrinks_total: {name: replication.isr_shrinks.rate, type: rate}
      - kafka_server_replicamanager_isrexpands_total: {name: replication.isr_expands.rate, type: rate}
      - kafka_server_replicafetchermanager_maxlag: {name: replication.max_lag, type: gauge}
      - kafka_controller_kafkacontroller_activecontrollercount: {name: replication.active_controller_count, type: gauge}

      # The whole cluster. Every broker reports the same values.
      - kafka_controller_kafkacontroller_offlinepartitionscount:
          {name: replication.offline_partitions_count, type: gauge}
      - kafka_controller_controllerstats_uncleanleaderelections_total:
          {name: replication.unclean_leader_elections.rate, type: rate}
      - kafka_controller_kafkacontroller_activebrokercount: {name: controller.active_broker_count, type: gauge}
      - kafka_controller_kafkacontroller_fencedbrokercount: {name: controller.fenced_broker_count, type: gauge}

      # The metadata quorum
      - kafka_server_raftmetrics_current_leader: {name: kraft.current_leader, type: gauge}
      - kafka_server_raftmetrics_current_vote: {name: kraft.current_vote, type: gauge}
      - kafka_server_raftmetrics_current_epoch: {name: kraft.current_epoch, type: gauge}
      - kafka_server_raftmetrics_high_watermark: {name: kraft.high_watermark, type: gauge}
      - kafka_server_raftmetrics_log_end_offset: {name: kraft.log_end_offset, type: gauge}
      - kafka_server_raftmetrics_append_records_rate: {name: kraft.append_records_rate, type: gauge}
      - kafka_server_raftmetrics_fetch_records_rate: {name: kraft.fetch_records_rate, type: gauge}
      - kafka_server_raftmetrics_commit_latency_avg: {name: kraft.commit_latency_avg, type: gauge}
      - kafka_server_raftmetrics_commit_latency_max: {name: kraft.commit_latency_max, type: gauge}
      - kafka_server_brokermetadatametrics_lastappliedrecordoffset:
          {name: kraft.broker_metadata.last_applied_record_offset, type: gauge}

  # Fetch requests of consumers.
  - <<: *common
    openmetrics_endpoint: http://localhost:8082/metrics#consumers
    exclude_metrics_by_labels:
      request: ['^(?!FetchConsumer$)']
    metrics:
      - kafka_network_requestmetrics_requests_total: {name: request.fetch_consumer.rate, type: rate}
      - kafka_network_requestmetrics_totaltimems: {name: request.fetch_consumer.time.99percentile, type: gauge}
      - kafka_network_requestmetrics_totaltimems_mean: {name: request.fetch_consumer.time.avg, type: gauge}

  # Fetch requests of followers.
  - <<: *common
    openmetrics_endpoint: http://localhost:8082/metrics#followers
    exclude_metrics_by_labels:
      request: ['^(?!FetchFollower$)']
    metrics:
      - kafka_network_requestmetrics_requests_total: {name: request.fetch_follower.rate, type: rate}
      - kafka_network_requestmetrics_totaltimems: {name: request.fetch_follower.time.99percentile, type: gauge}
      - kafka_network_requestmetrics_totaltimems_mean: {name: request.fetch_follower.time.avg, type: gauge}

  # Metadata requests, and Datadog's second name for the leader of the metadata quorum.
  - <<: *common
    openmetrics_endpoint: http://localhost:8082/metrics#metadata
    exclude_metrics_by_labels:
      request: ['^(?!Metadata$)']
    metrics:
      - kafka_network_requestmetrics_totaltimems: {name: request.metadata.time.99percentile, type: gauge}
      - kafka_network_requestmetrics_totaltimems_mean: {name: request.metadata.time.avg, type: gauge}
      - kafka_server_raftmetrics_current_leader: {name: kraft.metadata_loader.current_controller_id, type: gauge}

  # Topics, with three series each. Remove this instance if you do not need them.
  - <<: *common
    openmetrics_endpoint: http://localhost:8082/metrics#topics
    # The check drops the series above this limit. Raise it if a broker has more than 666 topics with traffic.
    max_returned_metrics: 2000
    # Skips the totals of the broker, which have no topic label.
    raw_line_filters: [*unused_lines, '^\w+ ']
    metrics:
      - kafka_server_brokertopicmetrics_bytesin_total: {name: topic.net.bytes_in.rate, type: rate}
      - kafka_server_brokertopicmetrics_bytesout_total: {name: topic.net.bytes_out.rate, type: rate}
      - kafka_server_brokertopicmetrics_messagesin_total: {name: topic.messages_in.rate, type: rate}
