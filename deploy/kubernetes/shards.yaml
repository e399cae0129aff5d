# The nodes for further shards, in addition to holdfast.yaml: see docs/operate/kubernetes.md. They are idle until
# `holdfast rebalance` assigns them. An idle pod is ready but serves no clients, so the service `holdfast` does not
# select these pods, except with all-pods.yaml.
apiVersion: v1
kind: Service
metadata:
  name: holdfast-shards
  labels: {app.kubernetes.io/name: holdfast-shards}
spec: # gives each node its name, also before it is ready
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: holdfast-shards}
  ports:
    - {name: redis, port: 7379}
    - {name: redis-cluster, port: 7879}
    - {name: sentinel, port: 26379}
    - {name: peers, port: 17379}
    - {name: http, port: 8379}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: holdfast-shards
  labels: {app.kubernetes.io/name: holdfast-shards}
spec:
  serviceName: holdfast-shards
  replicas: 3 # three for each shard after the first
  podManagementPolicy: Parallel # no voter is ready alone, so no pod may wait for another one
  # A RollingUpdate of parallel pods ignores the disruption budget, and stops a pod while another one is down.
  # The script `rollout` beside this file replaces the pods.
  updateStrategy:
    type: OnDelete
    rollingUpdate: null
  minReadySeconds: 5
  selector:
    matchLabels: {app.kubernetes.io/name: holdfast-shards}
  template:
    metadata:
      labels: {app.kubernetes.io/name: holdfast-shards, holdfast/node: "true"}
    spec:
      enableServiceLinks: false # the HOLDFAST_* variables of services would be read as settings
      terminationGracePeriodSeconds: 30 # a node that stops hands leadership over first
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints: # evenly, because the replicas of a shard need different machines
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: holdfast-shards}
      containers:
        - name: holdfast
          image: holdfast
          command: ["/bin/sh", "-ec"]
          args:
            - |
              domain=holdfast-shards.$POD_NAMESPACE.svc
              set --
              for i in 0 1 2; do set -- "$@" "holdfast-$i.holdfast-nodes.$POD_NAMESPACE.svc:17379"; done
              exec holdfastd --name "$HOSTNAME" --machine "$(printf %.64s "$NODE_NAME")" --join "$1,$2,$3" --dir /data \
                --listen 0.0.0.0:7379 --advertise "$HOSTNAME.$domain:7379" \
                --peer-listen 0.0.0.0:17379 --peer-advertise "$HOSTNAME.$domain:17379" \
                --cluster-listen 0.0.0.0:7879 --sentinel-listen 0.0.0.0:26379 --http-listen 0.0.0.0:8379
          env: # the same settings as in holdfast.yaml
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            - name: HOLDFAST_PEER_SECRET
              valueFrom: {secretKeyRef: {name: holdfast, key: peer-secret}}
            - name: HOLDFAST_REQUIREPASS
              valueFrom: {secretKeyRef: {name: holdfast, key: password}}
          ports:
            - {name: redis, containerPort: 7379}
            - {name: redis-cluster, containerPort: 7879}
            - {name: sentinel, containerPort: 26379}
            - {name: peers, containerPort: 17379}
            - {name: http, containerPort: 8379}
          startupProbe: # reading a large state can take a while
            httpGet: {path: /healthz, port: http}
            periodSeconds: 1
            failureThreshold: 300
          livenessProbe: # the process works, whatever the rest of the cluster does
            httpGet: {path: /healthz, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe: # an idle pod that was unready would use up the disruption budget
            httpGet: {path: "/readyz?voter&idle&any-shard", port: http}
            periodSeconds: 2
            timeoutSeconds: 3
          resources:
            requests: {cpu: 500m, memory: 1Gi}
            limits: {memory: 4Gi} # an eighth is for keys; the largest values and scripts need about 2Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi
