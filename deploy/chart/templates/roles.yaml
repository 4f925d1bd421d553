apiVersion: v1
kind: ServiceAccount
metadata:
  name: scope
  namespace: {{ .Release.Namespace }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: scope
rules:
  # The UID of this namespace identifies the cluster.
  - { apiGroups: [""], resources: [namespaces], resourceNames: [kube-system], verbs: [get] }
  - { apiGroups: [""], resources: [events, nodes, pods, services], verbs: [list, watch] }
  - { apiGroups: [apps], resources: [daemonsets, deployments, statefulsets], verbs: [list, watch] }
  - { apiGroups: [batch], resources: [cronjobs], verbs: [list, watch] }
  - { apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch] }
  - { apiGroups: [networking.k8s.io], resources: [ingresses, networkpolicies], verbs: [list, watch] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: scope
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: scope }
subjects:
  - { kind: ServiceAccount, name: scope, namespace: {{ .Release.Namespace }} }
{{- if .Values.controls }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: scope-controls
rules:
  - { apiGroups: [apps], resources: [deployments/scale, statefulsets/scale], verbs: [patch] }
  - { apiGroups: [""], resources: [pods], verbs: [delete] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: scope-controls
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: scope-controls }
subjects:
  - { kind: ServiceAccount, name: scope, namespace: {{ .Release.Namespace }} }
{{- end }}
