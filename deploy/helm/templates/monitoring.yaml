{{- $name := include "holdfast.name" . }}
{{- if .Values.monitoring.podMonitor }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-metrics
data: # the jobs create this user, which can only read the metrics; a PodMonitor takes its name only from a secret
  username: {{ b64enc "holdfast-metrics" }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  labels: {{ toJson .Values.monitoring.labels }}
spec:
  selector:
    {{- include "holdfast.allPods" . | nindent 4 }}
  podMetricsEndpoints:
    - port: http
      path: /metrics
      basicAuth:
        username: {name: {{ $name }}-metrics, key: username}
        password: {name: {{ quote .Values.existingSecret }}, key: metrics-password}
      {{- if include "holdfast.hasClientTls" . }}
      scheme: https
      tlsConfig:
        ca: {secret: {name: {{ include "holdfast.caSecret" . | quote }}, key: ca.crt}}
        serverName: {{ $name }}.{{ .Release.Namespace }}.svc
      {{- end }}
      relabelings: # the alerts expect this job, a label for the cluster, and an instance that outlasts its address
        - {targetLabel: job, replacement: holdfast}
        - {targetLabel: cluster, replacement: {{ .Release.Namespace }}/{{ $name }}}
        - {targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- if .Values.monitoring.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{ toJson .Values.monitoring.labels }}
spec:
  {{- .Files.Get "files/alerts.yml" | required "the chart lacks files/alerts.yml" | nindent 2 }}
{{- end }}
{{- if .Values.monitoring.dashboard }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-dashboard
  labels: {{ merge (dict) .Values.monitoring.labels (dict "grafana_dashboard" "1") | toJson }}
data:
  holdfast.json: {{ .Files.Get "files/dashboard.json" | mustFromJson | toJson | quote }}
{{- end }}
