# A member as a static pod: replace NODE, IP and REGISTRY, then copy the file to /etc/kubernetes/manifests/.
# The flags and certificates are those of kubeadm.
apiVersion: v1
kind: Pod
metadata:
  name: etcd
  namespace: kube-system
  labels:
    component: etcd
    tier: control-plane
spec:
  hostNetwork: true
  priorityClassName: system-node-critical
  securityContext:
    seccompProfile:
      type: RuntimeDefault
  containers:
    - name: etcd
      image: REGISTRY/etched:0.2.0
      command:
        - etcd
        - --name=NODE
        - --data-dir=/var/lib/etched
        - --listen-client-urls=https://127.0.0.1:2379,https://IP:2379
        - --advertise-client-urls=https://IP:2379
        - --listen-peer-urls=https://IP:2380
        - --initial-advertise-peer-urls=https://IP:2380
        - --initial-cluster=NODE=https://IP:2380
        - --cert-file=/etc/kubernetes/pki/etcd/server.crt
        - --key-file=/etc/kubernetes/pki/etcd/server.key
        - --trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
        - --client-cert-auth=true
        - --peer-cert-file=/etc/kubernetes/pki/etcd/peer.crt
        - --peer-key-file=/etc/kubernetes/pki/etcd/peer.key
        - --peer-trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
        - --peer-client-cert-auth=true
        - --listen-metrics-urls=http://127.0.0.1:2381
        - --watch-progress-notify-interval=5s
      livenessProbe:
        httpGet: {host: 127.0.0.1, path: /livez, port: 2381}
        failureThreshold: 8
        timeoutSeconds: 15
      readinessProbe:
        httpGet: {host: 127.0.0.1, path: /readyz, port: 2381}
        timeoutSeconds: 15
      resources:
        requests:
          cpu: 100m
          memory: 100Mi
      volumeMounts:
        - name: data
          mountPath: /var/lib/etched
        - name: certificates
          mountPath: /etc/kubernetes/pki/etcd
          readOnly: true
  volumes:
    - name: data
      hostPath:
        path: /var/lib/etched
        type: DirectoryOrCreate
    - name: certificates
      hostPath:
        path: /etc/kubernetes/pki/etcd
        type: DirectoryOrCreate
