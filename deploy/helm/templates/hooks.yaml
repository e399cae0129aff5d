{{- /* The guards are jobs, because a rollback renders no templates: it runs the stored hooks of its target. */}}
{{- $name := include "holdfast.name" . }}
{{- $before := "pre-install,pre-upgrade,pre-rollback" }}
{{- $after := "post-install,post-upgrade,post-rollback" }}

{{ include "holdfast.jobAccess" (list . (print $name "-hooks") (print $before "," $after)) }}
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
      {{- include "holdfast.jobPod" (list $ (print $name "-hooks") $step) | nindent 6 }}
{{- end }}
