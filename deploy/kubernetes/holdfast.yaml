# Three nodes, each with a name and a disk that stay. It needs the secret `holdfast` with peer-secret and password:
# docs/operate/kubernetes.md.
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
    - {name: peers, port: 17379}
    - {name: http, port: 8379}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: holdfast
spec: # one budget for the pods of shards.yaml too, because any two pods may belong to the same shard
  maxUnavailable: 1
  selector:
    matchExpressions:
      - {key: app.kubernetes.io/name, operator: In, values: [holdfast, holdfast-shards]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: holdfast
  labels: {app.kubernetes.io/name: holdfast}
spec:
  serviceName: holdfast-nodes
  replicas: 3
  podManagementPolicy: Parallel # no node is ready alone, so no pod may wait for another one
  # A RollingUpdate of parallel pods ignores the disruption budget, and stops a pod while another one is down.
  # The script `rollout` beside this file replaces the pods.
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
      terminationGracePeriodSeconds: 30 # a node that stops hands leadership over first
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints: # on machines of their own, where there are enough
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: holdfast}
      containers:
        - name: holdfast
          image: holdfast
          # The first three form the cluster. More replicas join it.
          command: ["/bin/sh", "-ec"]
          args:
            - |
              number=$((${HOSTNAME##*-} + 1))
              domain=holdfast-nodes.$POD_NAMESPACE.svc
              set --
              for i in 0 1 2; do set -- "$@" "holdfast-$i.$domain:17379"; done
              if [ $number -le 3 ]; then
                who="--id $number --peers 1=$1,2=$2,3=$3"
                export HOLDFAST_MACHINE="$(printf %.64s "$NODE_NAME")" # a pod that joins would be idle with it
              else
                who="--name $HOSTNAME --join $1,$2,$3"
              fi
              exec holdfastd $who --dir /data \
                --listen 0.0.0.0:7379 --advertise "$HOSTNAME.$domain:7379" \
                --peer-listen 0.0.0.0:17379 --peer-advertise "$HOSTNAME.$domain:17379" \
                --cluster-listen 0.0.0.0:7879 --sentinel-listen 0.0.0.0:26379 --http-listen 0.0.0.0:8379
          env: # any setting can be added here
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
          readinessProbe: # a voter in touch with a leader; also with low disk space, when clients need to delete keys
            httpGet: {path: "/readyz?voter&any-shard", port: http}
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
