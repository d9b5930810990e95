{{- $settings := .Values.tls.certManager -}}
{{- if $settings.enabled -}}
{{- $name := include "etched.name" . -}}
{{- if not $settings.issuerRef -}}
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ $name }}-self-signed
  labels:
    {{- include "etched.labels" . | nindent 4 }}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-ca
  labels:
    {{- include "etched.labels" . | nindent 4 }}
spec:
  secretName: {{ $name }}-ca
  isCA: true
  commonName: {{ $name }} CA
  duration: 87600h
  # With the same key, certificates from before a renewal stay valid.
  privateKey: {algorithm: ECDSA, rotationPolicy: Never}
  issuerRef: {name: {{ $name }}-self-signed}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ $name }}-ca
  labels:
    {{- include "etched.labels" . | nindent 4 }}
spec:
  ca: {secretName: {{ $name }}-ca}
---
{{ end -}}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}
  labels:
    {{- include "etched.labels" . | nindent 4 }}
spec:
  secretName: {{ include "etched.tlsSecret" . }}
  # The user of etcdctl in the pods.
  commonName: root
  usages: [digital signature, server auth, client auth]
  privateKey: {algorithm: ECDSA, rotationPolicy: Always}
  issuerRef:
    {{- $settings.issuerRef | default (dict "name" (print $name "-ca")) | toYaml | nindent 4 }}
  dnsNames:
    {{- /* Those of the largest size, so that a new pod never waits for a new certificate. */}}
    {{- range until 5 }}
    - {{ $name }}-{{ . }}.{{ $name }}
    {{- end }}
    - {{ $name }}-client
    {{- $service := print .Release.Namespace ".svc" }}
    {{- range list $service (print $service "." .Values.clusterDomain) }}
    - {{ $name }}-client.{{ . }}
    - "*.{{ $name }}.{{ . }}"
    {{- end }}
    {{- range $settings.extraDnsNames }}
    - {{ quote . }}
    {{- end }}
{{- end }}
