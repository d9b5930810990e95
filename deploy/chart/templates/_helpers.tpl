{{- define "etched.name" -}}
{{- $default := ternary .Release.Name (printf "%s-etched" .Release.Name) (contains "etched" .Release.Name) -}}
{{- .Values.fullnameOverride | default $default -}}
{{- end -}}

{{- /* They name no version, so that a new chart by itself restarts no pod. */ -}}
{{- define "etched.labels" -}}
app.kubernetes.io/name: etched
app.kubernetes.io/instance: {{ include "etched.name" . }}
{{- end -}}

{{- define "etched.tlsSecret" -}}
{{- .Values.tls.secretName | default (printf "%s-tls" (include "etched.name" .)) -}}
{{- end -}}

{{- /* What the member's container and the restore's have in common. */ -}}
{{- define "etched.container" -}}
{{- $backup := .Values.backup -}}
image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
env:
  - name: POD
    valueFrom: {fieldRef: {fieldPath: metadata.name}}
  - name: NAMESPACE
    valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
  # For 'kubectl exec POD -- etcdctl ...'.
  - {name: ETCDCTL_ENDPOINTS, value: "https://$(POD).{{ include "etched.name" . }}:2379"}
  - {name: ETCDCTL_CACERT, value: /etc/etched/tls/ca.crt}
  - {name: ETCDCTL_CERT, value: /etc/etched/tls/tls.crt}
  - {name: ETCDCTL_KEY, value: /etc/etched/tls/tls.key}
  {{- with .Values.extraEnv }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- with $backup.credentialsSecret }}
envFrom:
  - secretRef: {name: {{ quote . }}}
{{- end }}
resources:
  {{- toYaml .Values.resources | nindent 2 }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
volumeMounts:
  - {name: data, mountPath: /var/lib/etcd}
  - {name: members, mountPath: /etc/etched/members, readOnly: true}
  - {name: tls, mountPath: /etc/etched/tls, readOnly: true}
  {{- if $backup.keySecret }}
  - {name: backup-key, mountPath: /etc/etched/backup, readOnly: true}
  {{- end }}
  {{- if $backup.existingClaim }}
  - {name: backup, mountPath: /backup}
  {{- end }}
{{- end -}}
