# Three nodes, each with a name and a disk that stay. It needs the secret `holdfast` with peer-secret and password.
# Generated from deploy/helm by deploy/kubernetes/generate. See docs/operate/kubernetes.md.
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: holdfast
spec: # one budget for both StatefulSets, because any two pods may belong to the same shard
  maxUnavailable: 1
  selector:
    matchExpressions:
      - {key: app.kubernetes.io/name, operator: In, values: [holdfast, holdfast-shards]}
---
apiVersion: v1
kind: Service
metadata:
  name: holdfast
  labels: {app.kubernetes.io/name: holdfast}
spec: # for applications: any node that is ready
  selector: {app.kubernetes.io/name: holdfast}
  ports:
    - {name: redis, port: 7379}
    - {name: redis-cluster, port: 7879}
    - {name: sentinel, port: 26379}
    - {name: kafka, port: 9092}
    - {name: sql, port: 8080}
    - {name: http, port: 8379}
---
apiVersion: v1
kind: Service
metadata:
  name: holdfast-nodes
  labels: {app.kubernetes.io/name: holdfast}
spec: # gives each node its name, also before it is ready: the cluster forms by these names
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: holdfast}
  ports:
    - {name: redis, port: 7379}
    - {name: redis-cluster, port: 7879}
    - {name: sentinel, port: 26379}
    - {name: kafka, port: 9092}
    - {name: sql, port: 8080}
    - {name: http, port: 8379}
    - {name: peers, port: 17379}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: holdfast
  labels: {app.kubernetes.io/name: holdfast}
spec:
  serviceName: holdfast-nodes
  replicas: 3
  podManagementPolicy: Parallel # no voter is ready alone, so no pod may wait for another one
  # A RollingUpdate of parallel pods ignores the disruption budget, and stops a pod while another one is down.
  # The script `rollout` replaces the pods.
  updateStrategy:
    type: OnDelete
    rollingUpdate: null
  minReadySeconds: 5
  selector:
    matchLabels: {app.kubernetes.io/name: holdfast}
  template:
    metadata:
      labels: {app.kubernetes.io/name: holdfast, holdfast/node: "true"}
    spec:
      enableServiceLinks: false # the HOLDFAST_* variables of services would be read as settings
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      terminationGracePeriodSeconds: 30 # a node that stops hands leadership over first
      topologySpreadConstraints: # the replicas of a shard need different machines
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: holdfast}
      containers:
        - name: holdfast
          image: "holdfast:latest"
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          command: ["/bin/sh", "-ec"]
          args:
            - |
              : "${HOLDFAST_REQUIREPASS:?is empty; give the key password of the secret a value}"
              nodes=holdfast-nodes.$POD_NAMESPACE.svc:17379
              one=holdfast-0.$nodes two=holdfast-1.$nodes three=holdfast-2.$nodes
              host=$HOSTNAME.holdfast-nodes.$POD_NAMESPACE.svc
              who="--name $HOSTNAME --join $one,$two,$three"
              number=$((${HOSTNAME##*-} + 1))
              if [ $number -le 3 ]; then # the first three form the cluster, and further replicas join it
                who="--id $number --peers 1=$one,2=$two,3=$three"
                export HOLDFAST_MACHINE="$(printf %.64s "$NODE_NAME")" # a pod that joins would be idle with it
              fi
              # An address without a host listens on IPv4 and IPv6.
              exec holdfastd $who --dir /data \
                --listen :7379 --advertise "$host:7379" \
                --peer-listen :17379 --peer-advertise "$host:17379" \
                --cluster-listen :7879 --sentinel-listen :26379 --http-listen :8379 "$@"
          env: # any setting can be added here, the same for all StatefulSets
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            - {name: HOLDFAST_GUARD_FILE, value: /guard/guard} # a restart on an empty volume forms no new cluster
            - name: HOLDFAST_PASSWORD # for the tool
              valueFrom: {secretKeyRef: {name: "holdfast", key: password}}
            - name: HOLDFAST_PEER_SECRET
              valueFrom: {secretKeyRef: {name: "holdfast", key: peer-secret}}
            - name: HOLDFAST_REQUIREPASS
              valueFrom: {secretKeyRef: {name: "holdfast", key: password}}
            - {name: HOLDFAST_KAFKA_LISTEN, value: ":9092"}
            - {name: HOLDFAST_SQL_LISTEN, value: ":8080"}
          ports:
            - {name: redis, containerPort: 7379}
            - {name: redis-cluster, containerPort: 7879}
            - {name: sentinel, containerPort: 26379}
            - {name: kafka, containerPort: 9092}
            - {name: sql, containerPort: 8080}
            - {name: http, containerPort: 8379}
            - {name: peers, containerPort: 17379}
          startupProbe: # reading a large state can take a while
            httpGet: {path: /healthz, port: http}
            periodSeconds: 1
            failureThreshold: 300
          livenessProbe: # the process works, whatever the rest of the cluster does
            httpGet: {path: /healthz, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe: # a voter in touch with a leader; also with low disk space, when clients need to delete keys
            httpGet: {path: "/readyz?voter&any-shard", port: http}
            periodSeconds: 2
            timeoutSeconds: 3
          resources:
            limits:
              memory: 4Gi
            requests:
              cpu: 500m
              memory: 1Gi
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: guard, mountPath: /guard}
      volumes:
        - {name: guard, emptyDir: {}}
  volumeClaimTemplates: # Kubernetes keeps these volumes when the pods or the StatefulSet are deleted
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi
