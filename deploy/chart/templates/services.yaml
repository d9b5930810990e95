apiVersion: v1
kind: Service
metadata:
  name: {{ include "etched.name" . }}
  labels:
    {{- include "etched.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Members must find each other before they are ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "etched.labels" . | nindent 4 }}
  ports:
    - {name: client, port: 2379}
    - {name: peer, port: 2380}
    - {name: metrics, port: 2381}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "etched.name" . }}-client
  labels:
    {{- include "etched.labels" . | nindent 4 }}
spec:
  selector:
    {{- include "etched.labels" . | nindent 4 }}
  ports:
    - {name: client, port: 2379}
