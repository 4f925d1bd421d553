{{- if .Values.createNamespace }}
apiVersion: v1
kind: Namespace
metadata:
  name: {{ .Release.Namespace }}
  labels:
    # This level allows the pods to use the network and the processes of their node.
    pod-security.kubernetes.io/enforce: privileged
{{- end }}
