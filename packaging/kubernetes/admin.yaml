# The web console, REST API and metrics for any Kafka cluster, over plain HTTP. See docs/broker/containers.md.
apiVersion: v1
kind: Service
metadata:
  name: logbus-admin
spec:
  selector: {app.kubernetes.io/name: logbus-admin}
  ports:
    - {name: http, port: 8082}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: logbus-admin
spec:
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/name: logbus-admin}
  template:
    metadata:
      labels: {app.kubernetes.io/name: logbus-admin}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        fsGroup: 1000
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: admin
          image: logbus:0.9.0
          command: [logbus, admin]
          args:
            - --bootstrap-server=logbus:9092
            - --listen=:8082
            - --allowed-hosts=logbus-admin,logbus-admin.*.svc,logbus-admin.*.svc.cluster.local
            - --password-file=/etc/logbus/users.htpasswd
            - --data-dir=/var/lib/kafka/data
          ports:
            - {name: http, containerPort: 8082}
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            timeoutSeconds: 5
          resources:
            requests: {cpu: 100m, memory: 256Mi}
            limits: {memory: 512Mi}
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: users, mountPath: /etc/logbus, readOnly: true}
            - {name: history, mountPath: /var/lib/kafka/data}
            - {name: queries, mountPath: /var/tmp}
      volumes:
        # The temporary files of SQL queries.
        - name: queries
          emptyDir: {}
        - name: users
          secret: {secretName: logbus-admin-users}
        # Use a PersistentVolumeClaim to keep the console's history and the state of alerts when the pod is replaced.
        - name: history
          emptyDir: {}
