{{/* The annotations of a hook. The arguments are its events and its weight. */}}
{{- define "holdfast.hook" -}}
annotations:
  helm.sh/hook: {{ first . }}
  helm.sh/hook-weight: {{ last . | quote }}
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
  helm.sh/hook-output-log-policy: hook-failed
{{- end }}

{{/* What the jobs give to CONFIG SET, as JSON. */}}
{{- define "holdfast.clusterSettings" -}}
{{- $settings := dict }}
{{- range $setting, $value := .Values.clusterSettings }}
{{- $_ := set $settings $setting (include "holdfast.value" $value) }}
{{- end }}
{{- with .Values.archive.existingClaim | empty | ternary .Values.archive.url "/archive" }}
{{- $_ := set $settings "archive" . }}
{{- end }}
{{- toJson $settings }}
{{- end }}

{{/* The permissions and scripts of jobs. The arguments are the root, their name, and their events if they are hooks. */}}
{{- define "holdfast.jobAccess" -}}
{{- $account := index . 1 }}
{{- $events := last . }}
{{- $ := first . }}
{{- $name := include "holdfast.name" $ -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $account }}
  {{- if $events }}{{ include "holdfast.hook" (list $events -1) | nindent 2 }}{{ end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $account }}
  {{- if $events }}{{ include "holdfast.hook" (list $events -1) | nindent 2 }}{{ end }}
rules:
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get, list]}
  - {apiGroups: [policy], resources: [poddisruptionbudgets], resourceNames: [{{ $name }}], verbs: [get]}
  - {apiGroups: [""], resources: [pods], verbs: [list]}
  - apiGroups: [""]
    resources: [pods/eviction]
    verbs: [create]
    resourceNames:
      {{- range until (int $.Values.replicas) }}
      - {{ $name }}-{{ . }}
      {{- end }}
      {{- range until (int $.Values.shards.replicas) }}
      - {{ $name }}-shards-{{ . }}
      {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $account }}
  {{- if $events }}{{ include "holdfast.hook" (list $events 0) | nindent 2 }}{{ end }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $account }}}
subjects:
  - {kind: ServiceAccount, name: {{ $account }}, namespace: {{ quote $.Release.Namespace }}}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $account }}
  {{- if $events }}{{ include "holdfast.hook" (list $events -1) | nindent 2 }}{{ end }}
data:
  hook: {{ $.Files.Get "files/hook" | quote }}
  rollout: {{ $.Files.Get "files/rollout" | quote }}
{{- end }}

{{/* The pod of a job. The arguments are the root, the name of its access, and its step in files/hook. */}}
{{- define "holdfast.jobPod" -}}
{{- $account := index . 1 }}
{{- $step := last . }}
{{- $ := first . }}
{{- $name := include "holdfast.name" $ }}
{{- $clusterSettings := include "holdfast.clusterSettings" $ | fromJson -}}
{{ include "holdfast.pod" $ }}
restartPolicy: Never
serviceAccountName: {{ $account }}
containers:
  - name: {{ $step }}
    {{- include "holdfast.container" (list $ $.Values.hooks.image) | nindent 4 }}
    {{- include "holdfast.smallResources" $ | nindent 4 }}
    command: [bash, /hooks/hook, {{ $step }}]
    {{- if and (ne $step "check") $clusterSettings }}
    args:
      {{- range $setting, $value := $clusterSettings }}
      - {{ quote $setting }}
      - {{ include "holdfast.literal" $value }}
      {{- end }}
    {{- end }}
    env:
      - {name: HOME, value: /tmp}
      - {name: HOLDFAST_STATEFULSET, value: {{ $name }}}
      - {name: NAMESPACE, value: {{ quote $.Release.Namespace }}}
      - {name: REPLICAS, value: {{ quote $.Values.replicas }}}
      - {name: SHARD_REPLICAS, value: {{ quote $.Values.shards.replicas }}}
      {{- if and $.Values.tls.existingSecret (ne (include "holdfast.value" $.Values.tls.replication) "no") }}
      - {name: NODE_CERTIFICATE, value: /tls/tls.crt}
      {{- end }}
      {{- if and (ne $step "check") $.Values.monitoring.podMonitor }}
      - name: METRICS_USER
        valueFrom: {secretKeyRef: {name: {{ $name }}-metrics, key: username}}
      - name: METRICS_PASSWORD
        valueFrom: {secretKeyRef: {name: {{ quote $.Values.existingSecret }}, key: metrics-password}}
      {{- end }}
      {{- include "holdfast.toolEnv" $ | nindent 6 }}
    volumeMounts:
      - {name: hooks, mountPath: /hooks, readOnly: true}
      - {name: hooks-home, mountPath: /tmp}
      {{- if $.Values.tls.existingSecret }}
      - {name: tls, mountPath: /tls, readOnly: true}
      {{- end }}
{{- if eq $step "apply" }}
initContainers: # no pod is replaced unless it succeeds
{{- end }}
  {{- if ne $step "rollout" }}
  - name: settings
    {{- include "holdfast.container" (list $ "") | nindent 4 }}
    {{- include "holdfast.smallResources" $ | nindent 4 }}
    command: [holdfastd, --check, /dev/null]
    args:
      - --listen={{ include "holdfast.listen" $ }}
      - --cluster-listen=:7879
      {{- /* With peers, the check includes whether they would accept the certificate. It does not connect to them. */}}
      - --id=1
      - --peers=1={{ $name }}-0:17379,2={{ $name }}-1:17379,3={{ $name }}-2:17379
      {{- with include "holdfast.flags" $ }}{{ trim . | nindent 6 }}{{ end }}
    env:
      {{- include "holdfast.serverEnv" $ | nindent 6 }}
    {{- with include "holdfast.mounts" $ }}
    volumeMounts:
      {{- trim . | nindent 6 }}
    {{- end }}
  {{- end }}
volumes:
  - {name: hooks, configMap: {name: {{ $account }}}}
  - {name: hooks-home, emptyDir: {}}
  {{- with include "holdfast.volumes" $ }}{{ trim . | nindent 2 }}{{ end }}
{{- end }}
