# Three nodes on Kubernetes 1.31 or later: kubectl apply -f docker/kubernetes.yaml
# First build the image from docker/Dockerfile, push it to your registry and set `image` below.
#
# A pod with an empty volume waits to join the running cluster, so lost volumes can never produce a second cluster.
# Allow bootstrapping for the first start only. Deleting the ConfigMap restarts nothing:
#   kubectl create configmap paxlock-bootstrap --from-literal=PAXLOCK_BOOTSTRAP=yes
#   kubectl apply -f docker/kubernetes.yaml
#   kubectl rollout status statefulset/paxlock
#   kubectl delete configmap paxlock-bootstrap
#
# See docs/kubernetes.md for scaling, updates, backup and restore.
apiVersion: v1
kind: ConfigMap
metadata:
  name: paxlock
  labels: { app: paxlock }
data:
  PAXLOCK_BOOTSTRAP: "no"
  # Stored in the volumes. Change it only for a new cluster, such as the target of a restore.
  PAXLOCK_CLUSTER_ID: paxlock
---
apiVersion: v1
kind: Service
metadata:
  name: paxlock
  labels: { app: paxlock }
spec:
  # Sends clients to ready nodes only. A node that is cut off is not ready.
  selector: { app: paxlock }
  ports:
    - { name: redis, port: 6379 }
    - { name: http, port: 8080 }
---
apiVersion: v1
kind: Service
metadata:
  name: paxlock-nodes
  labels: { app: paxlock }
spec:
  # DNS names for peer connections. Nodes must find each other before they can become ready.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: paxlock }
  ports:
    - { name: peers, port: 16379 }
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: paxlock
spec:
  # The peer port has no password, so only Paxlock's own pods may connect to it. This takes effect only if your
  # network plugin enforces NetworkPolicy. If it does not, use peer TLS (PAXLOCK_PEER_TLS_CERT, _KEY and _CA).
  podSelector:
    matchLabels: { app: paxlock }
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: { app: paxlock }
      ports:
        - { port: 16379 }
    # The client ports require the password. List any other client port that you enable here too.
    - ports:
        - { port: 6379 }
        - { port: 8080 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: paxlock
spec:
  # Evictions keep a majority running. A pod counts as available only once it has caught up and votes.
  maxUnavailable: 1
  selector:
    matchLabels: { app: paxlock }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: paxlock
  labels: { app: paxlock }
spec:
  serviceName: paxlock-nodes
  # Before you lower this number, remove the members: see docs/kubernetes.md.
  replicas: 3
  ordinals: { start: 1 }
  # Start all pods together, because a single node never becomes ready.
  podManagementPolicy: Parallel
  # During a rolling update, gives clients time to reconnect before the next node stops.
  minReadySeconds: 10
  selector:
    matchLabels: { app: paxlock }
  template:
    metadata:
      labels: { app: paxlock }
    spec:
      # A node normally stops within seconds. This is how long preStop can protect the majority.
      terminationGracePeriodSeconds: 600
      # One node per machine, so that a machine failure stops only one node.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app: paxlock }
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        fsGroup: 10001
      containers:
        - name: paxlock
          image: paxlock
          # After exit code 78 the node refuses every start, and the pod stays unready until its volume is replaced.
          # This shows the reason in `kubectl describe pod`.
          terminationMessagePolicy: FallbackToLogsOnError
          # The last source wins.
          envFrom:
            - configMapRef: { name: paxlock }
            - configMapRef: { name: paxlock-bootstrap, optional: true }
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - { name: PAXLOCK_PEER_ADDRESS, value: "$(POD_NAME).paxlock-nodes:16379" }
            # The node ID is stored in the volume. A pod with an empty volume obtains a new ID through the Service.
            - { name: PAXLOCK_AUTO_JOIN, value: "paxlock:6379" }
            # The pods that bootstrap the cluster. Do not change this list when you scale or replace a volume.
            - name: PAXLOCK_PEERS
              value: 1=paxlock-1.paxlock-nodes:16379,2=paxlock-2.paxlock-nodes:16379,3=paxlock-3.paxlock-nodes:16379
            - { name: PAXLOCK_PEER_BIND, value: "*:16379" }
            - { name: PAXLOCK_HTTP_PORT, value: "8080" }
            - { name: PAXLOCK_REQUIREPASS_FILE, value: /etc/paxlock/password }
          ports:
            - { name: redis, containerPort: 6379 }
            - { name: peers, containerPort: 16379 }
            - { name: http, containerPort: 8080 }
          lifecycle:
            # A rolling update ignores the disruption budget, and may stop this pod while another one is down. The node
            # therefore keeps voting until the others form a majority. The last sleep lets the Service remove this pod.
            # Kubernetes stops a pod whose hook fails, so a failed check, such as a rejected login, is repeated.
            preStop:
              exec:
                command: [sh, -c, "until paxlock status --before-stop; do sleep 2; done; sleep 5"]
          startupProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 10
            failureThreshold: 6
            terminationGracePeriodSeconds: 30
          readinessProbe:
            httpGet: { path: "/readyz?voting=true", port: http }
            periodSeconds: 2
            failureThreshold: 2
          resources:
            requests: { cpu: "1", memory: 2Gi }
            limits: { memory: 2Gi }
          volumeMounts:
            - { name: data, mountPath: /var/lib/paxlock }
            # With subPath, a changed Secret does not reach a running container, so preStop uses the node's password.
            - name: password
              mountPath: /etc/paxlock/password
              subPath: password
              readOnly: true
      volumes:
        # kubectl create secret generic paxlock --from-file=password
        - name: password
          secret: { secretName: paxlock }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
