{{/* The free settings are flags, because the server refuses an unknown flag but not an unknown variable. */}}
{{- define "holdfast.flags" -}}
{{- range $setting, $value := .Values.settings }}
- {{ include "holdfast.literal" (printf "--%s=%s" $setting (include "holdfast.value" $value)) }}
{{- end }}
{{- end }}

{{/* The variables with which the tool `holdfast` logs in. */}}
{{- define "holdfast.toolEnv" -}}
- name: HOLDFAST_PASSWORD # for the tool
  valueFrom: {secretKeyRef: {name: {{ quote .Values.existingSecret }}, key: password}}
{{- if include "holdfast.hasClientTls" . }}
- {name: HOLDFAST_TLS, value: "yes"}
- {name: HOLDFAST_SNI, value: {{ include "holdfast.name" . }}.{{ .Release.Namespace }}.svc}
- {name: HOLDFAST_CACERT, value: /tls/ca.crt}
- {name: HOLDFAST_CERT, value: /tls/tls.crt}
- {name: HOLDFAST_KEY, value: /tls/tls.key}
{{- end }}
{{- end }}

{{- define "holdfast.serverEnv" -}}
- name: HOLDFAST_PEER_SECRET
  valueFrom: {secretKeyRef: {name: {{ quote .Values.existingSecret }}, key: peer-secret}}
- name: HOLDFAST_REQUIREPASS
  valueFrom: {secretKeyRef: {name: {{ quote .Values.existingSecret }}, key: password}}
- {name: HOLDFAST_KAFKA_LISTEN, value: ":9092"}
- {name: HOLDFAST_SQL_LISTEN, value: ":8080"}
{{- if .Values.tls.existingSecret }}
- {name: HOLDFAST_TLS_CERT_FILE, value: /tls/tls.crt}
- {name: HOLDFAST_TLS_KEY_FILE, value: /tls/tls.key}
- {name: HOLDFAST_TLS_CA_CERT_FILE, value: /tls/ca.crt}
- {name: HOLDFAST_TLS_PEER_DOMAIN, value: {{ include "holdfast.name" . }}}
- {name: HOLDFAST_TLS_REPLICATION, value: {{ include "holdfast.value" .Values.tls.replication | quote }}}
- {name: HOLDFAST_TLS_AUTH_CLIENTS, value: {{ include "holdfast.value" .Values.tls.clientCertificates | quote }}}
{{- end }}
{{- if include "holdfast.hasClientTls" . }}
- {name: HOLDFAST_TLS_PORT, value: "7379"}
{{- range list "CLUSTER" "KAFKA" "SQL" "HTTP" }}
- {name: HOLDFAST_{{ . }}_TLS, value: "yes"}
{{- end }}
{{- end }}
{{- with .Values.archive.endpoint }}
- {name: HOLDFAST_ARCHIVE_ENDPOINT, value: {{ include "holdfast.literal" . }}}
{{- end }}
{{- with .Values.archive.region }}
- {name: HOLDFAST_ARCHIVE_REGION, value: {{ include "holdfast.literal" . }}}
{{- end }}
{{- with .Values.archive.existingSecret }}
- name: HOLDFAST_ARCHIVE_ACCESS_KEY
  valueFrom: {secretKeyRef: {name: {{ quote . }}, key: access-key}}
- name: HOLDFAST_ARCHIVE_SECRET_KEY
  valueFrom: {secretKeyRef: {name: {{ quote . }}, key: secret-key}}
{{- end }}
{{- if .Values.archive.encryptionSecret }}
- {name: HOLDFAST_ARCHIVE_KEY_FILE, value: /archive-key/archive.key}
{{- end }}
{{- range .Values.extraEnv }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{/* Port 0 leaves the port 7379 to TLS. */}}
{{- define "holdfast.listen" -}}
:{{ include "holdfast.hasClientTls" . | empty | ternary 7379 0 }}
{{- end }}

{{/* The files that the settings name. */}}
{{- define "holdfast.volumes" -}}
{{- with .Values.tls.existingSecret }}
- name: tls
  projected:
    defaultMode: 288 # 0440
    sources:
      - secret: {name: {{ quote . }}, items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}]}
      - secret: {name: {{ include "holdfast.caSecret" $ | quote }}, items: [{key: ca.crt, path: ca.crt}]}
{{- end }}
{{- with .Values.archive.encryptionSecret }}
- {name: archive-key, secret: {secretName: {{ quote . }}, defaultMode: 288}}
{{- end }}
{{- with .Values.archive.existingClaim }}
- {name: archive, persistentVolumeClaim: {claimName: {{ quote . }}}}
{{- end }}
{{- range .Values.extraVolumes }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{- define "holdfast.mounts" -}}
{{- if .Values.tls.existingSecret }}
- {name: tls, mountPath: /tls, readOnly: true}
{{- end }}
{{- if .Values.archive.encryptionSecret }}
- {name: archive-key, mountPath: /archive-key, readOnly: true}
{{- end }}
{{- if .Values.archive.existingClaim }}
- {name: archive, mountPath: /archive}
{{- end }}
{{- range .Values.extraVolumeMounts }}
- {{ toJson . }}
{{- end }}
{{- end }}
