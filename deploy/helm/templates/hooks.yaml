{{- /* The guards are jobs, because a rollback renders no templates: it runs the stored hooks of its target. */}}
{{- $name := include "holdfast.name" . }}
{{- $before := "pre-install,pre-upgrade,pre-rollback" }}
{{- $after := "post-install,post-upgrade,post-rollback" }}

{{- define "holdfast.hook" -}}
annotations:
  helm.sh/hook: {{ first . }}
  helm.sh/hook-weight: {{ last . | quote }}
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
  helm.sh/hook-output-log-policy: hook-failed
{{- end }}

{{- $access := include "holdfast.hook" (list (print $before "," $after) -1) }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}-hooks
  {{- $access | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-hooks
  {{- $access | nindent 2 }}
rules:
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get, list]}
  - {apiGroups: [policy], resources: [poddisruptionbudgets], resourceNames: [{{ $name }}], verbs: [get]}
  - {apiGroups: [""], resources: [pods], verbs: [list]}
  - apiGroups: [""]
    resources: [pods/eviction]
    verbs: [create]
    resourceNames:
      {{- range until (int .Values.replicas) }}
      - {{ $name }}-{{ . }}
      {{- end }}
      {{- range until (int .Values.shards.replicas) }}
      - {{ $name }}-shards-{{ . }}
      {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-hooks
  {{- include "holdfast.hook" (list (print $before "," $after) 0) | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-hooks}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}-hooks, namespace: {{ quote .Release.Namespace }}}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-hooks
  {{- $access | nindent 2 }}
data:
  hook: {{ .Files.Get "files/hook" | quote }}
  rollout: {{ .Files.Get "files/rollout" | quote }}

{{- $clusterSettings := deepCopy .Values.clusterSettings }}
{{- with .Values.archive.existingClaim | empty | ternary .Values.archive.url "/archive" }}
{{- $_ := set $clusterSettings "archive" . }}
{{- end }}
{{- range $step, $events := dict "check" $before "rollout" $after }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-{{ $step }}
  {{- include "holdfast.hook" (list $events 1) | nindent 2 }}
spec:
  backoffLimit: {{ eq $step "check" | ternary 0 1 }}
  ttlSecondsAfterFinished: 86400 # Helm keeps a failed job for its log, even when it uninstalls the release
  template:
    spec:
      {{- include "holdfast.pod" $ | nindent 6 }}
      restartPolicy: Never
      serviceAccountName: {{ $name }}-hooks
      containers:
        - name: {{ $step }}
          {{- include "holdfast.container" (list $ $.Values.hooks.image) | nindent 10 }}
          {{- include "holdfast.smallResources" $ | nindent 10 }}
          command: [bash, /hooks/hook, {{ $step }}]
          {{- if and (eq $step "rollout") $clusterSettings }}
          args:
            {{- range $setting, $value := $clusterSettings }}
            - {{ quote $setting }}
            - {{ include "holdfast.literal" (include "holdfast.value" $value) }}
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
            {{- if and (eq $step "rollout") $.Values.monitoring.podMonitor }}
            - name: METRICS_USER
              valueFrom: {secretKeyRef: {name: {{ $name }}-metrics, key: username}}
            - name: METRICS_PASSWORD
              valueFrom: {secretKeyRef: {name: {{ $name }}-metrics, key: password}}
            {{- end }}
            {{- include "holdfast.toolEnv" $ | nindent 12 }}
          volumeMounts:
            - {name: hooks, mountPath: /hooks, readOnly: true}
            - {name: hooks-home, mountPath: /tmp}
            {{- if $.Values.tls.existingSecret }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
        {{- if eq $step "check" }}
        - name: settings
          {{- include "holdfast.container" (list $ "") | nindent 10 }}
          {{- include "holdfast.smallResources" $ | nindent 10 }}
          command: [holdfastd, --check, /dev/null]
          args:
            - --listen={{ include "holdfast.listen" $ }}
            - --cluster-listen=0.0.0.0:7879
            {{- with include "holdfast.flags" $ }}{{ trim . | nindent 12 }}{{ end }}
          env:
            {{- include "holdfast.serverEnv" $ | nindent 12 }}
          {{- with include "holdfast.mounts" $ }}
          volumeMounts:
            {{- trim . | nindent 12 }}
          {{- end }}
        {{- end }}
      volumes:
        - {name: hooks, configMap: {name: {{ $name }}-hooks}}
        - {name: hooks-home, emptyDir: {}}
        {{- with include "holdfast.volumes" $ }}{{ trim . | nindent 8 }}{{ end }}
{{- end }}
