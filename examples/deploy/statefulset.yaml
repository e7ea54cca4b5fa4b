# A chain of three on Kubernetes, in the namespace `default`. Build the Dockerfile, push the image to
# your registry, and write its name into both `image` lines. Then, in an empty directory:
#
#   echo 'http = "0.0.0.0:9380"' > cluster.toml
#   chainring plan chain --data /var/lib/chainring --listen 0.0.0.0 \
#       --host chainring-0.chainring.default.svc --host chainring-1.chainring.default.svc \
#       --host chainring-2.chainring.default.svc >> cluster.toml
#   chainring passwd app --write
#   chainring passwd operator --permissions admin,read,write --write
#   chainring keygen
#   kubectl create secret generic chainring --from-file=cluster.toml --from-file=cluster.key
#   kubectl apply -f statefulset.yaml
#
# With three zones, add `--zone a --zone b --zone c` to `plan`, and change `ScheduleAnyway` below
# to `DoNotSchedule` with `minDomains: 3`. The names need only differ.
#
# Clients connect to the service `chainring-clients`, port 6379. Port 9380 has no login: close it
# with a NetworkPolicy to all but your monitoring. `replicas` has to match the cluster file: scaling
# alone neither adds nor removes a node.
apiVersion: v1
kind: Service
metadata:
  name: chainring
spec:
  # Gives each pod a name. A node is ready only with a majority, so names must resolve before that.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: chainring }
  ports:
    - { name: nodes, port: 7000, protocol: UDP }
    - { name: redis, port: 6379 }
    - { name: http, port: 9380 }
---
apiVersion: v1
kind: Service
metadata:
  name: chainring-clients
spec:
  selector: { app: chainring }
  ports:
    - { name: redis, port: 6379 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: chainring
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: chainring }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: chainring
spec:
  serviceName: chainring
  replicas: 3
  # The first pod cannot become ready alone. Updates still go one pod at a time, but the first goes
  # even if another is not ready: wait for `chainring status --wait healthy` before an update.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: chainring }
  template:
    metadata:
      labels: { app: chainring }
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app: chainring }
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: chainring }
      initContainers:
        # Creates the stores at the first start. They serve once all other pods have answered, so a
        # pod whose volume is lost never serves: it fails here, or when it reaches a surviving pod.
        - name: init
          image: chainring:local
          args: [init, --if-new, --config, /etc/chainring/cluster.toml, --host, $(HOST)]
          env: &env
            - name: POD
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - name: HOST
              value: $(POD).chainring.$(NAMESPACE).svc
          # A starting point. Set no CPU limit: a throttled node looks failed to its peers.
          resources: &resources
            requests: { cpu: "1", memory: 1Gi }
            # A node takes three quarters of this. It needs 512Mi, or 5Gi for the largest commands.
            limits: { memory: 1Gi }
          volumeMounts: &mounts
            - { name: cluster, mountPath: /etc/chainring, readOnly: true }
            - { name: data, mountPath: /var/lib/chainring }
      containers:
        - name: node
          image: chainring:local
          args: [node, --config, /etc/chainring/cluster.toml, --host, $(HOST)]
          env: *env
          resources: *resources
          volumeMounts: *mounts
          ports:
            - { name: nodes, containerPort: 7000, protocol: UDP }
            - { name: redis, containerPort: 6379 }
            - { name: http, containerPort: 9380 }
          livenessProbe:
            httpGet: { path: /health/live, port: http }
            timeoutSeconds: 2
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /health/ready, port: http }
            periodSeconds: 2
            timeoutSeconds: 2
      volumes:
        - name: cluster
          secret: { secretName: chainring, defaultMode: 288 } # 0440
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
