# Three nodes, each a broker and a controller, without TLS or authentication. Clients connect to logbus:9092.
# See docs/broker/containers.md.
apiVersion: v1
kind: Service
metadata:
  name: logbus
spec:
  # Without a controller no pod is ready, but the brokers still serve their partitions.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: logbus}
  ports:
    - {name: kafka, port: 9092}
---
apiVersion: v1
kind: Service
metadata:
  name: logbus-nodes
spec:
  clusterIP: None
  # The controllers must find each other before any of them can become ready.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: logbus}
  ports:
    - {name: kafka, port: 9092}
    - {name: controller, port: 9093}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: logbus
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: logbus}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: logbus
spec:
  serviceName: logbus-nodes
  # Every replica is a voter in KAFKA_CONTROLLER_QUORUM_VOTERS.
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: logbus}
  template:
    metadata:
      labels: {app.kubernetes.io/name: logbus}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 120
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: logbus}
      containers:
        - name: logbus
          image: logbus:0.9.0
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: controller, containerPort: 9093}
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: DOMAIN
              value: logbus-nodes.$(NAMESPACE).svc
            - name: CLUSTER_ID
              valueFrom: {configMapKeyRef: {name: logbus-cluster-id, key: id}}
            - name: KAFKA_NODE_ID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - name: KAFKA_PROCESS_ROLES
              value: broker,controller
            - name: KAFKA_CONTROLLER_QUORUM_VOTERS
              value: 0@logbus-0.$(DOMAIN):9093,1@logbus-1.$(DOMAIN):9093,2@logbus-2.$(DOMAIN):9093
            - name: KAFKA_CONTROLLER_LISTENER_NAMES
              value: CONTROLLER
            - name: KAFKA_LISTENERS
              value: PLAINTEXT://:9092,CONTROLLER://:9093
            - name: KAFKA_ADVERTISED_LISTENERS
              value: PLAINTEXT://$(POD).$(DOMAIN):9092,CONTROLLER://$(POD).$(DOMAIN):9093
            # A subdirectory, because the root of a volume may contain lost+found.
            - name: KAFKA_LOG_DIRS
              value: /var/lib/kafka/data/log
            - name: KAFKA_DEFAULT_REPLICATION_FACTOR
              value: "3"
            - name: KAFKA_MIN_INSYNC_REPLICAS
              value: "2"
          # Passes while the node waits for the other controllers or for its replicas, because a restart would not help.
          livenessProbe:
            exec: {command: [/etc/kafka/docker/healthcheck, --live]}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # Passes once the replicas have rejoined the ISR, so updates and node drains wait for that.
          readinessProbe:
            exec: {command: [/etc/kafka/docker/healthcheck]}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: {cpu: 500m, memory: 2Gi}
            limits: {memory: 2Gi}
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/kafka/data}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
