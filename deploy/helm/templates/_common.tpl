{{/* The name of the first StatefulSet and of the service. Other names are derived from it. */}}
{{- define "holdfast.name" -}}
{{- contains "holdfast" .Release.Name | ternary .Release.Name (print .Release.Name "-holdfast") -}}
{{- end }}

{{/* The value of the label holdfast/node, by which a service selects the pods of both StatefulSets. */}}
{{- define "holdfast.nodeLabel" -}}
{{- $name := include "holdfast.name" . -}}
{{- eq $name "holdfast" | ternary "true" $name | quote -}}
{{- end }}

{{- define "holdfast.allPods" -}}
{{- $name := include "holdfast.name" . -}}
matchExpressions:
  - {key: app.kubernetes.io/name, operator: In, values: [{{ $name }}, {{ $name }}-shards]}
{{- end }}

{{- define "holdfast.image" -}}
{{- printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) -}}
{{- end }}

{{/* A value as a setting. YAML reads yes and no as booleans, and Helm would print a large number with an exponent. */}}
{{- define "holdfast.value" -}}
{{- if kindIs "bool" . }}{{ ternary "yes" "no" . }}{{ else if kindIs "string" . }}{{ . }}{{ else }}{{ toJson . }}{{ end -}}
{{- end }}

{{/* Text in `args` or `env`, where Kubernetes would expand $(NAME). */}}
{{- define "holdfast.literal" -}}
{{- replace "$" "$$" . | quote -}}
{{- end }}

{{- define "holdfast.hasClientTls" -}}
{{- if and .Values.tls.existingSecret .Values.tls.clients }}yes{{ end -}}
{{- end }}

{{/* The secret with the trusted CAs. It is never that of the certificate, where cert-manager and similar tools replace
the CA unattended: a pod that restarted afterwards would trust none of the others. */}}
{{- define "holdfast.caSecret" -}}
{{- with .Values.tls.existingSecret }}{{ $.Values.tls.caSecret | default (print . "-trust") }}{{ end -}}
{{- end }}

{{- define "holdfast.ports" -}}
- {name: redis, {{ .field }}: 7379}
- {name: redis-cluster, {{ .field }}: 7879}
- {name: sentinel, {{ .field }}: 26379}
- {name: kafka, {{ .field }}: 9092}
- {name: sql, {{ .field }}: 8080}
- {name: http, {{ .field }}: 8379}
{{- if .peers }}
- {name: peers, {{ .field }}: 17379}
{{- end }}
{{- end }}

{{/* What the pods of the nodes and of the jobs have in common. */}}
{{- define "holdfast.pod" -}}
enableServiceLinks: false # the HOLDFAST_* variables of services would be read as settings
securityContext:
  runAsNonRoot: true
  {{- with .Values.runAs.user }}
  runAsUser: {{ int64 . }}
  {{- end }}
  {{- with .Values.runAs.group }}
  runAsGroup: {{ int64 . }}
  fsGroup: {{ int64 . }}
  {{- end }}
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- range $field := list "nodeSelector" "tolerations" "priorityClassName" }}
{{- with index $.Values $field }}
{{ $field }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end }}

{{/* The same for containers. The arguments are the root and an image, which is empty for that of the nodes. */}}
{{- define "holdfast.container" -}}
{{- $ := first . -}}
image: {{ last . | default (include "holdfast.image" $) | quote }}
{{- with $.Values.image.pullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{- define "holdfast.smallResources" -}}
resources:
  requests: {cpu: 50m, memory: 64Mi}
  limits: {memory: 256Mi}
{{- end }}
