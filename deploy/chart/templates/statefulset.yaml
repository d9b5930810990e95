{{- include "etched.checks" . -}}
{{- $name := include "etched.name" . -}}
{{- $backup := .Values.backup -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels:
    {{- include "etched.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}
  # From 3 to 5. The ConfigMap {{ $name }}-members must list the same pods.
  replicas: {{ int .Values.replicas }}
  # No member of a new cluster is ready until all are running. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 5
  selector:
    matchLabels:
      {{- include "etched.labels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "etched.labels" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      automountServiceAccountToken: false
      # A service named etcd would otherwise set ETCD_ variables.
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ add .Values.preStopSeconds 30 }}
      securityContext:
        {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- range $key := list "serviceAccountName" "priorityClassName" "nodeSelector" "tolerations" "affinity" }}
      {{- with get $.Values $key }}
      {{- dict $key . | toYaml | nindent 6 }}
      {{- end }}
      {{- end }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      topologySpreadConstraints:
        {{- range $key, $otherwise := dict "kubernetes.io/hostname" "DoNotSchedule" "topology.kubernetes.io/zone" "ScheduleAnyway" }}
        - topologyKey: {{ $key }}
          maxSkew: 1
          whenUnsatisfiable: {{ $otherwise }}
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels:
              {{- include "etched.labels" $ | nindent 14 }}
        {{- end }}
      {{- with .Values.restore.url }}
      initContainers:
        # It acts only in the first pod, and only while all members are empty.
        - name: restore
          command:
            - etched
            - util
            - backup
            - restore
            - {{ quote . }}
            - --name=$(POD)
            - --data-dir=/var/lib/etcd
            - --members-file=/etc/etched/members/list
            - --initial-cluster-token=$(NAMESPACE)
            - --cacert=/etc/etched/tls/ca.crt
            - --cert=/etc/etched/tls/tls.crt
            - --key=/etc/etched/tls/tls.key
            {{- with $.Values.restore.at }}
            - {{ print "--at=" . | quote }}
            {{- end }}
            {{- with $.Values.restore.clusterId }}
            - --cluster-id={{ . }}
            {{- end }}
            {{- if $backup.keySecret }}
            - --backup-key-file=/etc/etched/backup/backup.key
            {{- end }}
          {{- include "etched.container" $ | nindent 10 }}
      {{- end }}
      containers:
        - name: etched
          command:
            - etched
            - --name=$(POD)
            - --data-dir=/var/lib/etcd
            - --members-file=/etc/etched/members/list
            - --replace-lost-member
            - --initial-cluster-token=$(NAMESPACE)
            - --listen-client-urls=https://0.0.0.0:2379
            - --advertise-client-urls=https://$(POD).{{ $name }}.$(NAMESPACE).svc:2379
            - --cert-file=/etc/etched/tls/tls.crt
            - --key-file=/etc/etched/tls/tls.key
            - --trusted-ca-file=/etc/etched/tls/ca.crt
            - --client-cert-auth
            - --listen-peer-urls=https://0.0.0.0:2380
            - --initial-advertise-peer-urls=https://$(POD).{{ $name }}:2380
            - --peer-cert-file=/etc/etched/tls/tls.crt
            - --peer-key-file=/etc/etched/tls/tls.key
            - --peer-trusted-ca-file=/etc/etched/tls/ca.crt
            - --peer-client-cert-auth
            # All members share one certificate. Its names keep clients out, and DNS may lag behind a pod's address.
            - --peer-cert-allowed-hostname={{ $name }}-0.{{ $name }}
            - --peer-skip-client-san-verification
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --auto-compaction-retention={{ .Values.autoCompactionRetention }}
            {{- if .Values.auth.enabled }}
            - --enable-auth
            {{- end }}
            {{- with $backup.url }}
            - {{ print "--backup-url=" . | quote }}
            {{- if ne . "none" }}
            - --backup-interval={{ $backup.interval }}
            - --backup-retention={{ $backup.retention }}
            {{- if $backup.keySecret }}
            - --backup-key-file=/etc/etched/backup/backup.key
            {{- end }}
            {{- end }}
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          {{- include "etched.container" . | nindent 10 }}
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: metrics, containerPort: 2381}
          startupProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            failureThreshold: 8
            timeoutSeconds: 15
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 15
          lifecycle:
            # The Service sends new connections here for a moment longer.
            preStop:
              sleep: {seconds: {{ int .Values.preStopSeconds }}}
      volumes:
        - name: members
          configMap: {name: {{ $name }}-members}
        - name: tls
          secret: {secretName: {{ include "etched.tlsSecret" . }}, defaultMode: 288}
        {{- with $backup.keySecret }}
        - name: backup-key
          secret: {secretName: {{ quote . }}, defaultMode: 288}
        {{- end }}
        {{- with $backup.existingClaim }}
        - name: backup
          persistentVolumeClaim: {claimName: {{ quote . }}}
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
