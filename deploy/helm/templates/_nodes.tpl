{{/* A StatefulSet with its headless service. The arguments are the root, and whether it is the set for further shards. */}}
{{- define "holdfast.nodes" -}}
{{- $isShards := last . }}
{{- $ := first . }}
{{- $values := $.Values }}
{{- $name := include "holdfast.name" $ }}
{{- $set := ternary (print $name "-shards") $name $isShards }}
{{- $service := ternary $set (print $name "-nodes") $isShards }}
{{- $scheme := include "holdfast.hasClientTls" $ | empty | ternary "" ", scheme: HTTPS" -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $service }}
  labels: {app.kubernetes.io/name: {{ $set }}}
spec: # gives each node its name, also before it is ready: the cluster forms by these names
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: {{ $set }}}
  ports:
    {{- include "holdfast.ports" (dict "field" "port" "peers" true) | nindent 4 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $set }}
  labels: {app.kubernetes.io/name: {{ $set }}}
spec:
  serviceName: {{ $service }}
  replicas: {{ ternary $values.shards.replicas $values.replicas $isShards }}
  podManagementPolicy: Parallel # no voter is ready alone, so no pod may wait for another one
  # A RollingUpdate of parallel pods ignores the disruption budget, and stops a pod while another one is down.
  # The script `rollout` replaces the pods.
  updateStrategy:
    type: OnDelete
    rollingUpdate: null
  minReadySeconds: 5
  selector:
    matchLabels: {app.kubernetes.io/name: {{ $set }}}
  template:
    metadata:
      labels: {app.kubernetes.io/name: {{ $set }}, holdfast/node: {{ include "holdfast.nodeLabel" $ }}}
      {{- with $values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "holdfast.pod" $ | nindent 6 }}
      {{- if $values.serviceAccount.create }}
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: false
      {{- end }}
      terminationGracePeriodSeconds: 30 # a node that stops hands leadership over first
      {{- with $values.affinity }}
      affinity: {{ toJson . }}
      {{- end }}
      topologySpreadConstraints: # the replicas of a shard need different machines
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: {{ $set }}}
      {{- if $values.zones.enabled }}
        - maxSkew: 1
          topologyKey: {{ quote $values.zones.topologyKey }}
          whenUnsatisfiable: {{ $values.zones.whenUnsatisfiable }}
          labelSelector:
            matchLabels: {app.kubernetes.io/name: {{ $set }}}
      initContainers:
        - name: zone
          {{- include "holdfast.container" (list $ $values.hooks.image) | nindent 10 }}
          {{- include "holdfast.smallResources" $ | nindent 10 }}
          command: ["/bin/sh", "-ec"]
          args:
            - |
              kubectl get node "$NODE_NAME" -o "jsonpath={.metadata.labels.$LABEL}" >/zone/name
              [ -s /zone/name ] || { echo "the node $NODE_NAME has no label for its zone" >&2; exit 1; }
          env:
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            - {name: LABEL, value: {{ replace "." "\\." $values.zones.topologyKey | quote }}}
          volumeMounts:
            - {name: zone, mountPath: /zone}
            - {name: api, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
      {{- end }}
      containers:
        - name: holdfast
          {{- include "holdfast.container" (list $ "") | nindent 10 }}
          command: ["/bin/sh", "-ec"]
          args:
            - |
              : "${HOLDFAST_REQUIREPASS:?is empty; give the key password of the secret a value}"
              nodes={{ $name }}-nodes.$POD_NAMESPACE.svc:17379
              one={{ $name }}-0.$nodes two={{ $name }}-1.$nodes three={{ $name }}-2.$nodes
              host=$HOSTNAME.{{ $service }}.$POD_NAMESPACE.svc
              who="--name $HOSTNAME --join $one,$two,$three"
              {{- if $isShards }}
              export HOLDFAST_MACHINE="$(printf %.64s "$NODE_NAME")" # a pod that joins with it is idle
              {{- else }}
              number=$((${HOSTNAME##*-} + 1))
              if [ $number -le 3 ]; then # the first three form the cluster, and further replicas join it
                who="--id $number --peers 1=$one,2=$two,3=$three"
                export HOLDFAST_MACHINE="$(printf %.64s "$NODE_NAME")" # a pod that joins would be idle with it
              fi
              {{- end }}
              {{- if $values.zones.enabled }}
              export HOLDFAST_ZONE="$(cat /zone/name)"
              {{- end }}
              # An address without a host listens on IPv4 and IPv6.
              exec holdfastd $who --dir /data \
                --listen {{ include "holdfast.listen" $ }} --advertise "$host:7379" \
                --peer-listen :17379 --peer-advertise "$host:17379" \
                --cluster-listen :7879 --sentinel-listen :26379 --http-listen :8379 "$@"
            {{- with include "holdfast.flags" $ }}
            - holdfastd
            {{- trim . | nindent 12 }}
            {{- end }}
          env: # any setting can be added here, the same for all StatefulSets
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            - {name: HOLDFAST_GUARD_FILE, value: /guard/guard} # a restart on an empty volume forms no new cluster
            {{- include "holdfast.toolEnv" $ | nindent 12 }}
            {{- include "holdfast.serverEnv" $ | nindent 12 }}
          ports:
            {{- include "holdfast.ports" (dict "field" "containerPort" "peers" true) | nindent 12 }}
          startupProbe: # reading a large state can take a while
            httpGet: {path: /healthz, port: http{{ $scheme }}}
            periodSeconds: 1
            failureThreshold: 300
          livenessProbe: # the process works, whatever the rest of the cluster does
            httpGet: {path: /healthz, port: http{{ $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          {{- if and $isShards (not $values.shards.serveClients) }}
          readinessProbe: # an idle pod that was unready would use up the disruption budget
            httpGet: {path: "/readyz?voter&idle&any-shard", port: http{{ $scheme }}}
          {{- else }}
          readinessProbe: # a voter in touch with a leader; also with low disk space, when clients need to delete keys
            httpGet: {path: "/readyz?voter&any-shard", port: http{{ $scheme }}}
          {{- end }}
            periodSeconds: 2
            timeoutSeconds: 3
          resources:
            {{- toYaml ($values.resources | default dict) | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: guard, mountPath: /guard}
            {{- if $values.zones.enabled }}
            - {name: zone, mountPath: /zone, readOnly: true}
            {{- end }}
            {{- with include "holdfast.mounts" $ }}{{ trim . | nindent 12 }}{{ end }}
      volumes:
        - {name: guard, emptyDir: {}}
        {{- with include "holdfast.volumes" $ }}{{ trim . | nindent 8 }}{{ end }}
        {{- if $values.zones.enabled }}
        - {name: zone, emptyDir: {}}
        - name: api # only for the lookup of the zone; the server has no token
          projected:
            sources:
              - serviceAccountToken: {path: token}
              - configMap: {name: kube-root-ca.crt}
        {{- end }}
  volumeClaimTemplates: # Kubernetes keeps these volumes when the pods or the StatefulSet are deleted
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ $values.storage.size }}
{{- end }}
