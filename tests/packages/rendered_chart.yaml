# Made by render_chart of 3485c4726801540e0fa47799252c4eeb58e424b61b907dc2968122866e2ea5f7
---
# Source: tidemill/templates/brokers.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: tidemill
  labels:
    app.kubernetes.io/name: tidemill
    app.kubernetes.io/instance: tidemill
    app.kubernetes.io/version: "0.0.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: tidemill-0.0.0
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: tidemill
      app.kubernetes.io/instance: tidemill

---
# Source: tidemill/templates/peer-tls.yaml
apiVersion: v1
kind: Secret
metadata:
  name: tidemill-peer-tls
  labels:
    app.kubernetes.io/name: tidemill
    app.kubernetes.io/instance: tidemill
    app.kubernetes.io/version: "0.0.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: tidemill-0.0.0
type: kubernetes.io/tls
data:
  ca.crt: ""
  tls.crt: ""
  tls.key: ""

---
# Source: tidemill/templates/settings.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: tidemill
  labels:
    app.kubernetes.io/name: tidemill
    app.kubernetes.io/instance: tidemill
    app.kubernetes.io/version: "0.0.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: tidemill-0.0.0
data:
  tidemill.toml: |
    await-bootstrap = true
    cluster-name = "tidemill"
    cluster-size = 3
    partitions = 3
    peer-tls-ca = "/etc/tidemill/peer-tls/ca.crt"
    peer-tls-cert = "/etc/tidemill/peer-tls/tls.crt"
    peer-tls-key = "/etc/tidemill/peer-tls/tls.key"
    replication-factor = 3

---
# Source: tidemill/templates/services.yaml
# The service for clients. Any ready broker can handle any request.
apiVersion: v1
kind: Service
metadata:
  name: tidemill
  labels:
    app.kubernetes.io/name: tidemill
    app.kubernetes.io/instance: tidemill
    app.kubernetes.io/version: "0.0.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: tidemill-0.0.0
spec:
  type: ClusterIP
  sessionAffinity: None
  selector:
    app.kubernetes.io/name: tidemill
    app.kubernetes.io/instance: tidemill
  ports:
    - {name: grpc, port: 26500, targetPort: grpc}
    - {name: http, port: 9600, targetPort: http}
    - {name: rest, port: 8080, targetPort: rest}
---
# Source: tidemill/templates/services.yaml
# The headless service for traffic between brokers. It gives each pod a DNS name, even before the pod is ready.
apiVersion: v1
kind: Service
metadata:
  name: tidemill-brokers
  labels:
    app.kubernetes.io/name: tidemill
    app.kubernetes.io/instance: tidemill
    app.kubernetes.io/version: "0.0.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: tidemill-0.0.0
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: tidemill
    app.kubernetes.io/instance: tidemill
  ports:
    - {name: peer, port: 26502, targetPort: peer}
    - {name: metrics, port: 9601, targetPort: metrics}

---
# Source: tidemill/templates/brokers.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: tidemill
  labels:
    app.kubernetes.io/name: tidemill
    app.kubernetes.io/instance: tidemill
    app.kubernetes.io/version: "0.0.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: tidemill-0.0.0
spec:
  serviceName: tidemill-brokers
  replicas: 3
  # A broker is not ready until a quorum is running, so starting the pods in order would deadlock.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: tidemill
      app.kubernetes.io/instance: tidemill
  template:
    metadata:
      labels:
        app.kubernetes.io/name: tidemill
        app.kubernetes.io/instance: tidemill
        app.kubernetes.io/version: "0.0.0"
        app.kubernetes.io/managed-by: Helm
        helm.sh/chart: tidemill-0.0.0
      annotations:
        checksum/settings: c63835fda1abc34509d9f978612368d361b0e1b88edf0ee71f951d36218d8595
    spec:
      # Covers the preStop hook and the shutdown itself.
      terminationGracePeriodSeconds: 390
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: tidemill
                    app.kubernetes.io/instance: tidemill
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: "topology.kubernetes.io/zone"
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: tidemill
              app.kubernetes.io/instance: tidemill
      containers:
        - name: tidemill
          image: "tidemill:0.0.0"
          imagePullPolicy: IfNotPresent
          args:
            - start
            - --config=/etc/tidemill/tidemill.toml
            - --node-id=$(POD_INDEX)
            - --peer-addr=0.0.0.0:26502
            - --metrics-addr=0.0.0.0:9601
            - --advertised-peer-addr=$(POD_NAME).tidemill-brokers:26502
            - --advertised-grpc-addr=$(POD_NAME).tidemill-brokers.default.svc:26500
            - --contact-points=tidemill-0.tidemill-brokers:26502,tidemill-1.tidemill-brokers:26502,tidemill-2.tidemill-brokers:26502
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_INDEX
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            # Used by the preStop hook.
            - {name: TIDEMILL_ADDRESS, value: "http://$(POD_NAME).tidemill-brokers.default.svc:26500"}
          ports:
            - {name: grpc, containerPort: 26500}
            - {name: http, containerPort: 9600}
            - {name: rest, containerPort: 8080}
            - {name: peer, containerPort: 26502}
            - {name: metrics, containerPort: 9601}
          # The broker responds only after it has replayed its log, which can take a long time.
          startupProbe:
            httpGet: {path: /health, port: metrics}
            periodSeconds: 2
            failureThreshold: 1800
          readinessProbe:
            httpGet: {path: /health/ready, port: metrics}
            periodSeconds: 2
          livenessProbe:
            httpGet: {path: /health, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          lifecycle:
            preStop:
              exec:
                command: [/usr/bin/tidemill, status, --wait, "300"]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            limits:
              memory: 4Gi
            requests:
              cpu: "1"
              memory: 1Gi
          volumeMounts:
            - {name: data, mountPath: /var/lib/tidemill}
            - {name: settings, mountPath: /etc/tidemill/tidemill.toml, subPath: tidemill.toml}
            - {name: peer-tls, mountPath: /etc/tidemill/peer-tls}
      volumes:
        - name: settings
          configMap: {name: tidemill}
        - name: peer-tls
          secret: {secretName: tidemill-peer-tls}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
---
# Source: tidemill/templates/bootstrap.yaml
apiVersion: batch/v1
kind: Job
metadata:
  name: tidemill-bootstrap
  labels:
    app.kubernetes.io/name: tidemill
    app.kubernetes.io/instance: tidemill
    app.kubernetes.io/version: "0.0.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: tidemill-0.0.0
spec:
  template:
    metadata:
      labels:
        app.kubernetes.io/name: tidemill-bootstrap
        app.kubernetes.io/instance: tidemill
    spec:
      restartPolicy: OnFailure
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: bootstrap
          image: "tidemill:0.0.0"
          imagePullPolicy: IfNotPresent
          args:
            - cluster
            - bootstrap
            - --wait=3600
            - --contact-points=tidemill-0.tidemill-brokers:26502,tidemill-1.tidemill-brokers:26502,tidemill-2.tidemill-brokers:26502
            - --peer-tls-cert=/etc/tidemill/peer-tls/tls.crt
            - --peer-tls-key=/etc/tidemill/peer-tls/tls.key
            - --peer-tls-ca=/etc/tidemill/peer-tls/ca.crt
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {memory: 128Mi}
          volumeMounts:
            - {name: peer-tls, mountPath: /etc/tidemill/peer-tls}
      volumes:
        - name: peer-tls
          secret: {secretName: tidemill-peer-tls}
