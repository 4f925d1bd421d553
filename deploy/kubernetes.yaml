# Runs scope on each node of a Kubernetes cluster, without Helm. `make manifest` generates this file from deploy/chart.
#   1. Push the image of `make image` to your registry, and replace `image: scope` below.
#   2. kubectl apply --filename deploy/kubernetes.yaml
#   3. Create the secret of the mesh, once. The pods wait for it:
#        scope secret new keys
#        kubectl --namespace scope create secret generic scope --from-file keys/join.secret
#   4. Open the map on your own machine: scope open NODE --key keys/operator.key
---
apiVersion: v1
kind: Namespace
metadata:
  name: scope
  labels:
    # This level allows the pods to use the network and the processes of their node.
    pod-security.kubernetes.io/enforce: privileged
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: scope
  namespace: scope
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
  - { kind: ServiceAccount, name: scope, namespace: scope }
---
# The DNS name of this Service leads to the addresses of all peers.
apiVersion: v1
kind: Service
metadata:
  name: peers
  namespace: scope
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: scope
  ports:
    - name: mesh
      port: 4030
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: scope
  namespace: scope
  labels:
    app.kubernetes.io/name: scope
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: scope
  updateStrategy:
    rollingUpdate:
      maxUnavailable: 10%
  template:
    metadata:
      labels:
        app.kubernetes.io/name: scope
    spec:
      serviceAccountName: scope
      enableServiceLinks: false
      hostNetwork: true
      # scope also opens the sockets of container runtimes through /proc/1/root, which leads to the files of the node.
      hostPID: true
      # With the default policy, pods in the network of their node cannot resolve the DNS names of Services.
      dnsPolicy: ClusterFirstWithHostNet
      nodeSelector:
        kubernetes.io/os: linux
      tolerations:
      - operator: Exists
      containers:
        - name: scope
          image: scope
          args:
            - launch
            - --secret-file=/etc/scope/join.secret
            - peers.scope.svc
          env:
            - name: SCOPE_HOSTNAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            - name: SCOPE_CONTROLS
              value: lifecycle
          ports:
            - name: mesh
              containerPort: 4030
            - name: http
              containerPort: 4040
          # On a busy node, a start can take minutes.
          startupProbe:
            httpGet:
              path: /healthz
              port: http
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet:
              path: /healthz
              port: http
            # A peer on a busy node can respond slowly. This is no reason to restart it.
            timeoutSeconds: 10
            failureThreshold: 6
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 100m
              memory: 64Mi
          securityContext:
            readOnlyRootFilesystem: true
            # docs/guides/install.md explains each capability. On Linux 5.10, add SYS_RESOURCE.
            capabilities:
              drop: [ALL]
              add:
                - CHOWN
                - DAC_OVERRIDE
                - KILL
                - NET_ADMIN
                - NET_BROADCAST
                - NET_RAW
                - SETGID
                - SETUID
                - SYS_ADMIN
                - SYS_PTRACE
            # The default profiles hide the processes of the node.
            appArmorProfile:
              type: Unconfined
            seLinuxOptions:
              type: spc_t
          volumeMounts:
            - name: secret
              mountPath: /etc/scope
              readOnly: true
            - name: service-account
              mountPath: /var/run/secrets/kubernetes.io/serviceaccount
              readOnly: true
            - name: state
              mountPath: /var/lib/scope
            - name: cgroup
              mountPath: /sys/fs/cgroup
              readOnly: true
      volumes:
        - name: secret
          secret:
            secretName: scope
            defaultMode: 0400
        # In the default volume, every user can read the token, and so could the sandboxed process on a kernel without Landlock.
        - name: service-account
          projected:
            defaultMode: 0400
            sources:
              - serviceAccountToken:
                  path: token
              - configMap:
                  name: kube-root-ca.crt
              - downwardAPI:
                  items:
                    - path: namespace
                      fieldRef:
                        fieldPath: metadata.namespace
        - name: state
          hostPath:
            path: /var/lib/scope
            type: DirectoryOrCreate
        - name: cgroup
          hostPath:
            path: /sys/fs/cgroup
