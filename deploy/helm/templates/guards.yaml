{{- /* Refusals that values.schema.json cannot express. Those that need the running cluster are in files/hook. */}}
{{- $name := include "holdfast.name" . }}
{{- /* The label controller-revision-hash has 63 characters, of which "-shards" and the hash take 18. */}}
{{- if or (not (regexMatch "^[a-z][a-z0-9-]{0,44}$" $name)) (regexMatch "-(nodes|shards|hooks|apply)$" $name) }}
{{- fail (printf "the name %s must begin with a letter, have at most 45 characters and no dot, and not end with -nodes, -shards, -hooks or -apply; choose another release name" $name) }}
{{- end }}

{{- if not .Values.existingSecret }}
{{- fail "existingSecret is required: it names a secret with the keys peer-secret and password" }}
{{- end }}
{{- if and .Values.tls.caSecret (not .Values.tls.existingSecret) }}
{{- fail "tls.caSecret requires tls.existingSecret" }}
{{- end }}
{{- $caSecret := include "holdfast.caSecret" . }}
{{- if and $caSecret (eq $caSecret .Values.tls.existingSecret) }}
{{- fail "tls.caSecret must differ from tls.existingSecret, so that a renewal cannot replace the trusted CAs" }}
{{- end }}

{{- /* These refusals need an API server. Without one, Kubernetes starts no job that lacks a secret or a key. */}}
{{- range list
  (list .Values.existingSecret "peer-secret" "password")
  (list (ternary .Values.existingSecret "" .Values.monitoring.podMonitor) "metrics-password")
  (list .Values.tls.existingSecret "tls.crt" "tls.key")
  (list $caSecret "ca.crt")
  (list .Values.archive.existingSecret "access-key" "secret-key")
  (list .Values.archive.encryptionSecret "archive.key") }}
{{- $secretName := first . }}
{{- if $secretName }}
{{- $secret := lookup "v1" "Secret" $.Release.Namespace $secretName }}
{{- if $secret }}
{{- range rest . }}
{{- if not (get ($secret.data | default dict) .) }}
{{- fail (printf "the key %s of the secret %s is missing or empty" . $secretName) }}
{{- end }}
{{- end }}
{{- else if lookup "v1" "Secret" $.Release.Namespace "" }}{{/* Without an API server, there is not even an empty list. */}}
{{- fail (printf "the secret %s does not exist in the namespace %s; create it with the keys %s" $secretName $.Release.Namespace (join ", " (rest .))) }}
{{- end }}
{{- end }}
{{- end }}
{{- with $caSecret }}
{{- if dig "metadata" "annotations" "cert-manager.io/certificate-name" "" (lookup "v1" "Secret" $.Release.Namespace .) }}
{{- fail (printf "cert-manager can replace the CA in the secret %s; copy its key ca.crt to another secret, and name that in tls.caSecret" .) }}
{{- end }}
{{- end }}

{{- $own := "id|name|machine|processes|dir|peers|join|join-as-learner|replaces|(cluster-)?requirepass|peer-secret|archive" }}
{{- $own = print $own "|((peer|cluster|sentinel|kafka|sql|http|tls)-)?listen|(peer-)?advertise|(cluster|kafka|sql|http)-tls" }}
{{- $own = print $own "|tls-(port|replication|auth-clients|peer-domain|cert-file|key-file|ca-cert-file)" }}
{{- range keys .Values.settings .Values.clusterSettings }}
{{- if or (regexMatch (printf "^(%s)$" $own) .) (and (eq . "zone") $.Values.zones.enabled) }}
{{- fail (printf "the chart manages the setting %s; remove it from settings and clusterSettings" .) }}
{{- end }}
{{- end }}

{{- if and .Values.archive.url .Values.archive.existingClaim }}
{{- fail "archive.url and archive.existingClaim cannot both be set" }}
{{- end }}
{{- if and .Values.zones.enabled (not .Values.serviceAccount.create) }}
{{- fail "zones.enabled requires serviceAccount.create" }}
{{- end }}
