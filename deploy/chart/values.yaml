# The image from `make image`. No public registry has it.
image: ""
imagePullSecrets: []

# The name of a Secret with the key `join.secret`, from `scope secret new DIR`. If it is empty, the chart creates a secret without an
# operator key. People then log in on one node, and can control only that node. Set it if you use Argo CD or `helm template`, because each
# of their runs would create a new secret.
existingSecret: ""

# Whether people can open shells in containers, scale Deployments and StatefulSets, and delete pods.
controls: false

# URLs that each node calls once a minute, such as "https://example.org/health status=200". Ingresses are checked without this.
# `scope check add` and `scope alert add` set the same without a rollout.
checks: []

# Rules for each node and its containers, such as "disk > 85% for 10m".
alerts: []

# Further flags of `scope launch`.
args: []

resources:
  requests:
    # A peer uses far less. But on a node without free CPU, this is the share with which it must find the cause.
    cpu: 100m
    memory: 64Mi
  limits:
    memory: 1Gi

tolerations:
  - operator: Exists
nodeSelector:
  kubernetes.io/os: linux

# Without a class, the pod of scope waits on a full node until other pods end.
priorityClassName: ""

# Whether the chart creates its namespace. With `helm install`, use --create-namespace instead.
createNamespace: false
