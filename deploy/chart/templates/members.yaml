{{- $name := include "etched.name" . -}}
# One line for each of the StatefulSet's replicas. Running members notice a change, and follow it.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-members
  labels:
    {{- include "etched.labels" . | nindent 4 }}
data:
  list: |
    {{- range until (int .Values.replicas) }}
    {{ $name }}-{{ . }}=https://{{ $name }}-{{ . }}.{{ $name }}:2380
    {{- end }}
