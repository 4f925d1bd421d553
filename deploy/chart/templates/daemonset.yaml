apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: scope
  namespace: {{ .Release.Namespace }}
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
      {{- range $key := list "imagePullSecrets" "nodeSelector" "priorityClassName" "tolerations" }}
      {{- with get $.Values $key }}
      {{- dict $key . | toYaml | nindent 6 }}
      {{- end }}
      {{- end }}
      containers:
        - name: scope
          image: {{ required "name the image from `make image` with --set image=NAME" .Values.image }}
          args:
            - launch
            - --secret-file=/etc/scope/join.secret
            - peers.{{ .Release.Namespace }}.svc
            {{- range .Values.checks }}
            - {{ print "--check=" . | quote }}
            {{- end }}
            {{- range .Values.alerts }}
            - {{ print "--alert=" . | quote }}
            {{- end }}
            {{- range .Values.args }}
            - {{ quote . }}
            {{- end }}
          env:
            - name: SCOPE_HOSTNAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            - name: SCOPE_CONTROLS
              value: {{ ternary "exec" "lifecycle" .Values.controls }}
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
            {{- toYaml .Values.resources | nindent 12 }}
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
            secretName: {{ .Values.existingSecret | default "scope-generated" }}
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
