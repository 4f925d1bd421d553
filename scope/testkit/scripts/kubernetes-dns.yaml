# The DNS server of a test cluster.
apiVersion: v1
kind: ConfigMap
metadata: { name: dns, namespace: kube-system }
data:
  Corefile: |
    cluster.local {
      kubernetes
    }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: dns }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view }
subjects: [{ kind: ServiceAccount, name: default, namespace: kube-system }]
---
apiVersion: v1
kind: Service
metadata: { name: dns, namespace: kube-system }
spec: { clusterIP: 10.89.0.10, selector: { app: dns }, ports: [{ port: 53, protocol: UDP }] }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: dns, namespace: kube-system }
spec:
  selector: { matchLabels: { app: dns } }
  template:
    metadata: { labels: { app: dns } }
    spec:
      nodeName: alpha
      containers: [{ name: dns, image: "coredns:1", volumeMounts: [{ name: settings, mountPath: /settings }] }]
      volumes: [{ name: settings, configMap: { name: dns } }]
