# shellcheck shell=bash
# A shop on Kubernetes, with one visitor each second. The kinds of its outages are common in the lists of SREGym, ITBench and Coroot's lab:
# https://github.com/SREGym/SREGym, https://github.com/itbench-hub/ITBench and https://github.com/coroot/rca-lab.

NETWORK=10.71.0
HOST_PREFIX=node
SECONDS_BROKEN=([liveness-port]=130 [memory-leak]=130 [kubelet-dead]=130)

# shellcheck source=/dev/null
source "$HERE/cluster.sh"

up() {
    local archive
    archive=$(root_archive kube nginx-light redis-server postgresql python3-{psycopg2,redis})
    start_cluster
    import_pod_images "$archive" sh nginx:1.22 redis:7.0 postgres:15 shop/api:1.0 shop/catalog:1.{0,1,2} shop/payment:1.{0,3}
    kubectl create namespace shop
    kubectl apply --filename "$HERE/shop.yaml"
    settle
    daemon desk python3 "$HERE/app.py" visitor "http://$NETWORK.1:30080"
} >/dev/null

check() { tail -n 12 "$DIR/desk/python3.log" | check_requests; }

settle() { kubectl rollout status --timeout 300s deployment,statefulset; }

sql() { kubectl exec db-0 -- psql --quiet --host /tmp --username postgres shop --command "$1"; }

# roll_out DEPLOYMENT FIELDS: changes the pods. `recreate` ends the old ones first, which a rolling update would keep.
roll_out() { kubectl patch deployment "$1" --patch "spec: {${3:-} template: {spec: {$2}}}"; }
recreate() { roll_out "$1" "$2" 'strategy: {type: Recreate, rollingUpdate: null},'; }

undo() {
    kubectl rollout undo deployment "$1"
    kubectl patch deployment "$1" --patch 'spec: {strategy: {type: RollingUpdate}}'
    settle
}

release() { kubectl set image deployment "$1" "$1=shop/$1:$2"; }

set_flag() {
    kubectl patch configmap flags --patch "data: {NEW_PROVIDER: '$1'}"
    kubectl rollout restart deployment payment
}

# job NAME SCRIPT
job() { kubectl create job "$1" --image postgres:15 -- env PGPASSWORD=lab-only PGHOST=db PGUSER=shop sh -c "$2"; }

set_corefile() {
    kubectl --namespace kube-system patch configmap coredns --patch "data: {Corefile: \". {\n ready\n$1 kubernetes cluster.local in-addr.arpa\n}\n\"}"
    kubectl --namespace kube-system rollout restart deployment coredns
}

# Faults of the application.

break_flag_errors() { set_flag on; }
mend_flag_errors() { set_flag off; }

break_release_bad_query() { release catalog 1.2; }
mend_release_bad_query() { undo catalog; }

break_memory_leak() { release payment 1.3; }
mend_memory_leak() { undo payment; }

break_env_wrong_port() { kubectl set env deployment api PAYMENT_URL=http://payment:8082; }
mend_env_wrong_port() { undo api; }

break_db_password() {
    sql "ALTER USER shop PASSWORD 'rotated'"
    sql "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'shop'"
}
mend_db_password() { sql "ALTER USER shop PASSWORD 'lab-only'"; }

break_db_lock() { job migrate "exec psql --command 'BEGIN; LOCK TABLE products; SELECT pg_sleep(900)'"; }
mend_db_lock() {
    kubectl delete job migrate
    sql "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
}

# Pods that do not start, or not for long.

break_node_selector() { recreate catalog 'nodeSelector: {disk: ssd}'; }
mend_node_selector() { undo catalog; }

break_quota() {
    kubectl create quota memory --hard limits.memory=256Mi
    kubectl wait --for 'jsonpath={.status.used}' quota/memory
    kubectl delete pod --selector app=payment --wait=false
}
mend_quota() {
    kubectl delete quota memory
    kubectl rollout restart deployment payment
}

break_image_missing() { recreate catalog 'containers: [{name: catalog, image: "shop/catalog:1.9"}]'; }
mend_image_missing() { undo catalog; }

break_configmap_missing() {
    kubectl get configmap front --output yaml >"$DIR/front.yaml"
    kubectl delete configmap front
    kubectl delete pod --selector app=front --wait=false
}
mend_configmap_missing() {
    kubectl create --filename "$DIR/front.yaml"
    kubectl delete pod --selector app=front --wait=false
}

break_init_hangs() {
    local script='trap exit TERM; until getent hosts ledger; do echo waiting for ledger; sleep 2; done'
    recreate payment "initContainers: [{name: wait-for-ledger, image: 'shop/payment:1.0', command: [sh, -c, '$script']}]"
}
mend_init_hangs() { undo payment; }

break_init_crash() { recreate payment "initContainers: [{name: migrate, image: 'shop/payment:1.0', command: [python3, -c, import alembic]}]"; }
mend_init_crash() { undo payment; }

break_wrong_command() { recreate api 'containers: [{name: api, command: [gunicorn, app]}]'; }
mend_wrong_command() { undo api; }

break_storage_class() {
    kubectl create --filename - <<EOF
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: snapshots}
spec: {storageClassName: fast, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
EOF
    recreate cache 'volumes: [{name: data, persistentVolumeClaim: {claimName: snapshots}}]'
}
mend_storage_class() {
    undo cache
    kubectl delete persistentvolumeclaim snapshots
}

break_webhook_down() {
    kubectl create --filename - <<EOF
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: policy}
webhooks:
  - name: pods.policy.test
    admissionReviewVersions: [v1]
    sideEffects: None
    clientConfig: {service: {namespace: default, name: policy}}
    rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
EOF
    sleep 2 # The API server does not say when it has loaded a webhook.
    kubectl delete pod --selector app=catalog --wait=false
}
mend_webhook_down() {
    kubectl delete validatingwebhookconfiguration policy
    kubectl rollout restart deployment catalog
}

break_liveness_port() {
    roll_out catalog 'containers: [{name: catalog, livenessProbe: {httpGet: {port: 8081}, initialDelaySeconds: 10, periodSeconds: 5, failureThreshold: 1}}]'
}
mend_liveness_port() { undo catalog; }

break_readiness_port() { recreate payment 'containers: [{name: payment, readinessProbe: {httpGet: {port: 8081}}}]'; }
mend_readiness_port() { undo payment; }

break_scaled_to_zero() { kubectl scale deployment payment --replicas 0; }
mend_scaled_to_zero() { kubectl scale deployment payment --replicas 2; }

# The way of a request.

break_service_selector() { kubectl patch service catalog --patch 'spec: {selector: {tier: backend}}'; }
mend_service_selector() { kubectl patch service catalog --patch 'spec: {selector: {tier: null}}'; }

# The bridge plugin enforces no policies, so nftables drops the packets.
break_network_policy() {
    local node pods
    kubectl create --filename - <<EOF
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: deny-payment}
spec: {podSelector: {matchLabels: {app: payment}}, policyTypes: [Ingress]}
EOF
    pods=$(kubectl get pod --selector app=payment --output 'jsonpath={.items[*].status.podIP}')
    for node in 1 2; do
        on $node nft "table ip plugin { chain pods { type filter hook forward priority -1; ip daddr { ${pods// /,} } ct state new drop; }; }"
    done
}
mend_network_policy() {
    kubectl delete networkpolicy deny-payment
    on 1 nft delete table ip plugin
    on 2 nft delete table ip plugin
}

break_coredns_config() { set_corefile ' template ANY ANY svc.cluster.local {\n  rcode NXDOMAIN\n }\n'; }
mend_coredns_config() { set_corefile ''; }

break_kubelet_dead() { kill_daemon 2 kubelet; }
mend_kubelet_dead() { start_kubelet 2; }

break_dns_scaled_to_zero() { kubectl --namespace kube-system scale deployment coredns --replicas 0; }
mend_dns_scaled_to_zero() { kubectl --namespace kube-system scale deployment coredns --replicas 2; }

break_entrance_target_port() { kubectl patch service front --patch 'spec: {ports: [{port: 80, targetPort: 8080}]}'; }
mend_entrance_target_port() { kubectl patch service front --patch 'spec: {ports: [{port: 80, targetPort: 80}]}'; }

break_entrance_scaled_to_zero() { kubectl scale deployment front --replicas 0; }
mend_entrance_scaled_to_zero() { kubectl scale deployment front --replicas 2; }

# The rules of the node stay, and lead to pods that are gone.
break_proxy_dead() {
    kill_daemon 2 kube-proxy
    kubectl rollout restart deployment payment
}
mend_proxy_dead() { start_proxy 2; }

# Routine work.

break_routine_rollout() {
    release catalog 1.1
    kubectl rollout restart deployment api front
}

break_routine_scale() {
    kubectl scale deployment api payment --replicas 4
    sleep 25
    kubectl scale deployment api payment --replicas 1
}
mend_routine_scale() { kubectl scale deployment api payment --replicas 2; }

break_routine_job_retry() {
    job export "[ \$(date +%s) -gt $(($(date +%s) + 8)) ] || { echo 'ERROR: the data is not ready yet'; exit 1; }; psql --command 'SELECT 1'"
}
mend_routine_job_retry() { kubectl delete job export; }

break_routine_drain() { kubectl drain node2 --ignore-daemonsets; }
mend_routine_drain() {
    kubectl uncordon node2
    kubectl rollout restart deployment
    kubectl --namespace kube-system rollout restart deployment coredns
}
