# See docs/operate/kubernetes.md.

image:
  # Required: where you have pushed the image, such as registry.example.com/etched.
  repository: ""
  # The default is the chart's version.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# 3, 4 or 5. The members follow it. Change no other value at the same time.
replicas: 3

# The name of the StatefulSet, with which all other names begin. The default follows from the release's name.
fullnameOverride: ""

tls:
  # The Secret with ca.crt, tls.crt and tls.key for both ports. The default is NAME-tls.
  secretName: ""
  certManager:
    # Lets cert-manager write that Secret. Otherwise you create it.
    enabled: false
    # An issuer whose certificates come with a ca.crt, as name and kind. By default the chart makes a CA of its own.
    issuerRef: {}
    # Further names by which clients reach the members.
    extraDnsNames: []

auth:
  # Without this, every certificate from the CA may do everything. With it, the common name is the user.
  enabled: false

backup:
  # s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, az://CONTAINER/PREFIX, or file:///backup with existingClaim.
  # "none" ends a backup; an empty value does not.
  url: ""
  interval: 1s
  retention: 168h
  # A Secret whose entry backup.key encrypts the backup.
  keySecret: ""
  # A Secret with variables for the bucket, such as AWS_ACCESS_KEY_ID.
  credentialsSecret: ""
  # A claim that all pods can mount at once. It appears at /backup.
  existingClaim: ""

# The data with which a new installation begins. It uses the key, the credentials and the claim under `backup`.
restore:
  url: ""
  # A revision or a time, in quotes. The default is the newest state.
  at: ""
  # In hexadecimal and in quotes. Needed if the backup has several clusters.
  clusterId: ""

podMonitor:
  # Needs the Prometheus operator.
  enabled: false
  labels: {}
  interval: 30s

# Kubernetes does not let these change later. To enlarge the volumes, edit their claims.
storage:
  size: 16Gi
  className: ""

# A member adapts to its memory limit. See docs/operate/space.md.
resources:
  requests:
    cpu: 250m
    memory: 1Gi
  limits:
    memory: 1Gi

networkPolicy:
  enabled: true
  # Who may reach the client port. The default is the namespace.
  clients:
    - podSelector: {}

# The history to keep. "0" leaves compaction to the clients.
autoCompactionRetention: 1h
# Seconds for which a stopping pod still serves, until the Service no longer sends clients to it.
preStopSeconds: 5
# Further flags, as --flag=value.
extraArgs: []
extraEnv: []

clusterDomain: cluster.local
serviceAccountName: ""
priorityClassName: ""
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
# A platform that assigns the IDs, such as OpenShift, needs null for runAsUser, runAsGroup and fsGroup.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
