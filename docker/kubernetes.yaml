# Three nodes on Kubernetes 1.31 or later: kubectl apply -f docker/kubernetes.yaml
# First build the image from docker/Dockerfile, push it to your registry and set `image` below.
# Create the Secrets paxlock and paxlock-tls as in docs/kubernetes.md.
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
  # It does not close a failed node's connections, so Redis libraries use the Sentinel ports or HAProxy instead.
  selector: { app: paxlock }
  ports:
    - { name: redis, port: 6379 }
    - { name: https, port: 8443 }
---
apiVersion: v1
kind: Service
metadata:
  name: paxlock-nodes
  labels: { app: paxlock }
spec:
  # DNS names for peers and clients. Nodes must find each other before they can become ready.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: paxlock }
  ports:
    - { name: redis, port: 6379 }
    - { name: peers, port: 16379 }
    - { name: sentinel, port: 26379 }
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: paxlock
spec:
  # Only Paxlock's own pods may connect to the peer port, if your network plugin enforces NetworkPolicy.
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
        - { port: 8443 }
        - { port: 26379 }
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
        seccompProfile: { type: RuntimeDefault }
      automountServiceAccountToken: false
      # The variables of the Service "paxlock", such as PAXLOCK_PORT, are not options.
      enableServiceLinks: false
      containers:
        - name: paxlock
          image: paxlock
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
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
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef: { fieldPath: metadata.namespace }
            # The name that Sentinel clients receive. It resolves in every namespace.
            - name: PAXLOCK_ANNOUNCE_HOST
              value: $(POD_NAME).paxlock-nodes.$(POD_NAMESPACE).svc
            - { name: PAXLOCK_PEER_ADDRESS, value: "$(POD_NAME).paxlock-nodes:16379" }
            # The node ID is stored in the volume. A pod with an empty volume obtains a new ID through the Service.
            - { name: PAXLOCK_AUTO_JOIN, value: "paxlock:6379" }
            # The pods that bootstrap the cluster. Do not change this list when you scale or replace a volume.
            - name: PAXLOCK_PEERS
              value: 1=paxlock-1.paxlock-nodes:16379,2=paxlock-2.paxlock-nodes:16379,3=paxlock-3.paxlock-nodes:16379
            - { name: PAXLOCK_PEER_BIND, value: "*:16379" }
            - { name: PAXLOCK_REQUIREPASS_FILE, value: /etc/paxlock/password }
            # Every port uses TLS.
            - { name: PAXLOCK_PORT, value: "0" }
            - { name: PAXLOCK_TLS_PORT, value: "6379" }
            - { name: PAXLOCK_SENTINEL_PORT, value: "26379" }
            - { name: PAXLOCK_HTTPS_PORT, value: "8443" }
            - { name: PAXLOCK_TLS_AUTH_CLIENTS, value: "no" }
            - { name: PAXLOCK_TLS_CERT_FILE, value: /etc/paxlock-tls/tls.crt }
            - { name: PAXLOCK_TLS_KEY_FILE, value: /etc/paxlock-tls/tls.key }
            - { name: PAXLOCK_TLS_CA_CERT_FILE, value: /etc/paxlock-tls/ca.crt }
            - { name: PAXLOCK_PEER_TLS_CERT, value: /etc/paxlock-tls/tls.crt }
            - { name: PAXLOCK_PEER_TLS_KEY, value: /etc/paxlock-tls/tls.key }
            - { name: PAXLOCK_PEER_TLS_CA, value: /etc/paxlock-tls/ca.crt }
          ports:
            - { name: redis, containerPort: 6379 }
            - { name: peers, containerPort: 16379 }
            - { name: sentinel, containerPort: 26379 }
            - { name: https, containerPort: 8443 }
          lifecycle:
            # A rolling update ignores the disruption budget, and may stop this pod while another one is down. The node
            # therefore keeps voting until the others form a majority. The last sleep lets the Service remove this pod.
            # Kubernetes stops a pod whose hook fails, so a failed check, such as a rejected login, is repeated.
            preStop:
              exec:
                command: [sh, -c, "until paxlock status --before-stop; do sleep 2; done; sleep 5"]
          startupProbe:
            httpGet: { path: /livez, port: https, scheme: HTTPS }
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: { path: /livez, port: https, scheme: HTTPS }
            periodSeconds: 10
            failureThreshold: 6
            terminationGracePeriodSeconds: 30
          readinessProbe:
            httpGet: { path: "/readyz?voting=true", port: https, scheme: HTTPS }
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
            # Without subPath, a renewed certificate reaches the running node.
            - { name: tls, mountPath: /etc/paxlock-tls, readOnly: true }
      volumes:
        - name: tls
          secret: { secretName: paxlock-tls }
        - name: password
          secret: { secretName: paxlock }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
