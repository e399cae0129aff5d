{{- $name := include "holdfast.name" . -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {app.kubernetes.io/name: {{ $name }}}
  {{- with .Values.service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec: # for applications: any node that is ready
  {{- if ne .Values.service.type "ClusterIP" }}
  type: {{ .Values.service.type }}
  {{- end }}
  {{- with .Values.service.ipFamilyPolicy }}
  ipFamilyPolicy: {{ . }}
  {{- end }}
  {{- if .Values.shards.serveClients }}
  selector: {holdfast/node: {{ include "holdfast.nodeLabel" . }}}
  {{- else }}
  selector: {app.kubernetes.io/name: {{ $name }}}
  {{- end }}
  ports:
    {{- include "holdfast.ports" (dict "field" "port") | nindent 4 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
spec: # one budget for both StatefulSets, because any two pods may belong to the same shard
  maxUnavailable: 1
  selector:
    {{- include "holdfast.allPods" . | nindent 4 }}
---
{{ include "holdfast.nodes" (list . false) }}
