apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "etched.name" . }}
  labels:
    {{- include "etched.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "etched.labels" . | nindent 6 }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "etched.name" . }}
  labels:
    {{- include "etched.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "etched.labels" . | nindent 6 }}
  ingress:
    - ports: [{port: 2379}]
      from:
        {{- toYaml .Values.networkPolicy.clients | nindent 8 }}
    - ports: [{port: 2379}, {port: 2380}]
      from:
        - podSelector:
            matchLabels:
              {{- include "etched.labels" . | nindent 14 }}
    - ports: [{port: 2381}]
{{- end }}
