# Generated from deploy/chart by 'ETCHED_UPDATE=1 tests/chart/run'.
# Three members in Kubernetes. Create the Secret etched-tls as in docs/operate/kubernetes.md, replace REGISTRY, and run
# 'kubectl apply -f statefulset.yaml'. Clients connect to https://etched-client:2379, with a certificate.
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: etched
  labels:
    app.kubernetes.io/name: etched
    app.kubernetes.io/instance: etched
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: etched
      app.kubernetes.io/instance: etched
  ingress:
    - ports: [{port: 2379}]
      from:
        - podSelector: {}
    - ports: [{port: 2379}, {port: 2380}]
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: etched
              app.kubernetes.io/instance: etched
    - ports: [{port: 2381}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: etched
  labels:
    app.kubernetes.io/name: etched
    app.kubernetes.io/instance: etched
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: etched
      app.kubernetes.io/instance: etched
---
# One line for each of the StatefulSet's replicas. Running members notice a change, and follow it.
apiVersion: v1
kind: ConfigMap
metadata:
  name: etched-members
  labels:
    app.kubernetes.io/name: etched
    app.kubernetes.io/instance: etched
data:
  list: |
    etched-0=https://etched-0.etched:2380
    etched-1=https://etched-1.etched:2380
    etched-2=https://etched-2.etched:2380
---
apiVersion: v1
kind: Service
metadata:
  name: etched
  labels:
    app.kubernetes.io/name: etched
    app.kubernetes.io/instance: etched
spec:
  clusterIP: None
  # Members must find each other before they are ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: etched
    app.kubernetes.io/instance: etched
  ports:
    - {name: client, port: 2379}
    - {name: peer, port: 2380}
    - {name: metrics, port: 2381}
---
apiVersion: v1
kind: Service
metadata:
  name: etched-client
  labels:
    app.kubernetes.io/name: etched
    app.kubernetes.io/instance: etched
spec:
  selector:
    app.kubernetes.io/name: etched
    app.kubernetes.io/instance: etched
  ports:
    - {name: client, port: 2379}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: etched
  labels:
    app.kubernetes.io/name: etched
    app.kubernetes.io/instance: etched
spec:
  serviceName: etched
  # From 3 to 5. The ConfigMap etched-members must list the same pods.
  replicas: 3
  # No member of a new cluster is ready until all are running. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 5
  selector:
    matchLabels:
      app.kubernetes.io/name: etched
      app.kubernetes.io/instance: etched
  template:
    metadata:
      labels:
        app.kubernetes.io/name: etched
        app.kubernetes.io/instance: etched
    spec:
      automountServiceAccountToken: false
      # A service named etcd would otherwise set ETCD_ variables.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 35
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: etched
              app.kubernetes.io/instance: etched
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: etched
              app.kubernetes.io/instance: etched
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
            - --advertise-client-urls=https://$(POD).etched.$(NAMESPACE).svc:2379
            - --cert-file=/etc/etched/tls/tls.crt
            - --key-file=/etc/etched/tls/tls.key
            - --trusted-ca-file=/etc/etched/tls/ca.crt
            - --client-cert-auth
            - --listen-peer-urls=https://0.0.0.0:2380
            - --initial-advertise-peer-urls=https://$(POD).etched:2380
            - --peer-cert-file=/etc/etched/tls/tls.crt
            - --peer-key-file=/etc/etched/tls/tls.key
            - --peer-trusted-ca-file=/etc/etched/tls/ca.crt
            - --peer-client-cert-auth
            # All members share one certificate. Its names keep clients out, and DNS may lag behind a pod's address.
            - --peer-cert-allowed-hostname=etched-0.etched
            - --peer-skip-client-san-verification
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --auto-compaction-retention=1h
          image: REGISTRY/etched:0.2.0
          imagePullPolicy: IfNotPresent
          terminationMessagePolicy: FallbackToLogsOnError
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            # For 'kubectl exec POD -- etcdctl ...'.
            - {name: ETCDCTL_ENDPOINTS, value: "https://$(POD).etched:2379"}
            - {name: ETCDCTL_CACERT, value: /etc/etched/tls/ca.crt}
            - {name: ETCDCTL_CERT, value: /etc/etched/tls/tls.crt}
            - {name: ETCDCTL_KEY, value: /etc/etched/tls/tls.key}
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 250m
              memory: 1Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: data, mountPath: /var/lib/etcd}
            - {name: members, mountPath: /etc/etched/members, readOnly: true}
            - {name: tls, mountPath: /etc/etched/tls, readOnly: true}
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
              sleep: {seconds: 5}
      volumes:
        - name: members
          configMap: {name: etched-members}
        - name: tls
          secret: {secretName: etched-tls, defaultMode: 288}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 16Gi
