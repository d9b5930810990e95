{{- if .Values.podMonitor.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "etched.name" . }}
  labels:
    {{- include "etched.labels" . | fromYaml | merge (deepCopy .Values.podMonitor.labels) | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "etched.labels" . | nindent 6 }}
  podMetricsEndpoints:
    - port: metrics
      interval: {{ .Values.podMonitor.interval }}
      # The alerts take each job whose name contains "etcd" for a cluster, whose members differ only in `instance`.
      relabelings:
        - {action: replace, targetLabel: job, replacement: etcd/{{ .Release.Namespace }}/{{ include "etched.name" . }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
        - {action: labeldrop, regex: pod}
{{- end }}
