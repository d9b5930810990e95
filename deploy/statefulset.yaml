# Three members in Kubernetes: replace REGISTRY, then run 'kubectl apply -f statefulset.yaml'.
# Clients in the same namespace connect to etched-client:2379, without TLS or authentication.
apiVersion: v1
kind: Service
metadata:
  name: etched
spec:
  clusterIP: None
  # Members must find each other before they are ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: etched
  ports:
    - {name: client, port: 2379}
    - {name: peer, port: 2380}
    - {name: metrics, port: 2381}
---
apiVersion: v1
kind: Service
metadata:
  name: etched-client
spec:
  selector:
    app.kubernetes.io/name: etched
  ports:
    - {name: client, port: 2379}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: etched
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: etched
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: etched
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: etched
  ingress:
    - ports: [{port: 2379}]
      from: [{podSelector: {}}]
    - ports: [{port: 2380}]
      from: [{podSelector: {matchLabels: {app.kubernetes.io/name: etched}}}]
    - ports: [{port: 2381}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: etched
spec:
  serviceName: etched
  # Changing this number does not change the membership. See docs/operate/members.md.
  replicas: 3
  # No member of a new cluster is ready until all are running. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: etched
  template:
    metadata:
      labels:
        app.kubernetes.io/name: etched
    spec:
      automountServiceAccountToken: false
      # A service named etcd would otherwise set ETCD_ variables.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: etched
      containers:
        - name: etched
          image: REGISTRY/etched:0.2.0
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
          command:
            - etched
            - --name=$(POD)
            - --data-dir=/var/lib/etcd
            - --listen-client-urls=http://0.0.0.0:2379
            - --listen-peer-urls=http://0.0.0.0:2380
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --advertise-client-urls=http://$(POD).etched.$(NAMESPACE).svc:2379
            - --initial-advertise-peer-urls=http://$(POD).etched:2380
            - --initial-cluster=etched-0=http://etched-0.etched:2380,etched-1=http://etched-1.etched:2380,etched-2=http://etched-2.etched:2380
            - --initial-cluster-token=$(NAMESPACE)
            - --initial-cluster-state=new
            - --replace-lost-member
            - --auto-compaction-retention=1h
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: metrics, containerPort: 2381}
          startupProbe:
            httpGet: {path: /livez, port: metrics}
            failureThreshold: 60
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            failureThreshold: 8
            timeoutSeconds: 15
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            timeoutSeconds: 15
          # All data is held in memory. See docs/operate/space.md.
          resources:
            requests: {cpu: 250m, memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: data, mountPath: /var/lib/etcd}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 16Gi
