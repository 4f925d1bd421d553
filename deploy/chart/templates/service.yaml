# The DNS name of this Service leads to the addresses of all peers.
apiVersion: v1
kind: Service
metadata:
  name: peers
  namespace: {{ .Release.Namespace }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: scope
  ports:
    - name: mesh
      port: 4030
