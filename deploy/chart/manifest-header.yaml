# Runs scope on each node of a Kubernetes cluster, without Helm. `make manifest` generates this file from deploy/chart.
#   1. Push the image of `make image` to your registry, and replace `image: scope` below.
#   2. kubectl apply --filename deploy/kubernetes.yaml
#   3. Create the secret of the mesh, once. The pods wait for it:
#        scope secret new keys
#        kubectl --namespace scope create secret generic scope --from-file keys/join.secret
#   4. Open the map on your own machine: scope open NODE --key keys/operator.key
