{{- /* Only commands can enable the archive or add a user, so an ordinary job sends them for tools that run no hooks. It
first makes the checks and replaces the pods, because they may lack the credentials or the key, and a tool may run the
hooks only after this job has ended.
It can run beside the hook: the script `rollout` keeps no state, and the disruption budget limits both. */}}
{{- if or (include "holdfast.clusterSettings" . | fromJson) .Values.monitoring.podMonitor }}
{{- $name := print (include "holdfast.name" .) "-apply" }}
{{- $pod := include "holdfast.jobPod" (list . $name "apply") }}
{{ include "holdfast.jobAccess" (list . $name "") }}
---
apiVersion: batch/v1
kind: Job
metadata: # a job is immutable and runs once, so each change needs another name
  name: {{ $name }}-{{ print $pod (toJson .Values) | sha256sum | trunc 8 }}
spec: # without a time to live, because Argo CD would create it again
  backoffLimit: 6
  template:
    spec:
      {{- $pod | nindent 6 }}
{{- end }}
