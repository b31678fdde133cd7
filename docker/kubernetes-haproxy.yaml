# One address for applications that take only a URL. Unlike a Service, HAProxy closes a failed pod's connections.
#   kubectl create configmap paxlock-haproxy --from-file=docker/haproxy.cfg
apiVersion: v1
kind: Service
metadata:
  name: paxlock-haproxy
spec:
  selector: { app: paxlock-haproxy }
  ports:
    - { name: redis, port: 6379 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: paxlock-haproxy
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: paxlock-haproxy }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: paxlock-haproxy
spec:
  replicas: 2
  selector:
    matchLabels: { app: paxlock-haproxy }
  template:
    metadata:
      labels: { app: paxlock-haproxy }
    spec:
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app: paxlock-haproxy }
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        fsGroup: 10001
        seccompProfile: { type: RuntimeDefault }
      automountServiceAccountToken: false
      containers:
        - name: haproxy
          image: haproxy:lts-alpine
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          # Without -n, HAProxy sizes its memory by the container's open-file limit, which can be a billion.
          args: [-n, "10000", -f, /usr/local/etc/haproxy/haproxy.cfg]
          env:
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef: { fieldPath: metadata.namespace }
            # HAProxy ignores the DNS search path, so this name includes the cluster's domain.
            - { name: DOMAIN, value: "paxlock-nodes.$(POD_NAMESPACE).svc.cluster.local" }
            - { name: PAXLOCK_NODE1, value: "paxlock-1.$(DOMAIN):6379" }
            - { name: PAXLOCK_NODE2, value: "paxlock-2.$(DOMAIN):6379" }
            - { name: PAXLOCK_NODE3, value: "paxlock-3.$(DOMAIN):6379" }
            - { name: PAXLOCK_HTTP1, value: "8443" }
            - { name: PAXLOCK_HTTP2, value: "8443" }
            - { name: PAXLOCK_HTTP3, value: "8443" }
            - { name: PAXLOCK_CA, value: /etc/paxlock-tls/ca.crt }
          readinessProbe:
            tcpSocket: { port: 6379 }
          resources:
            requests: { cpu: 250m, memory: 512Mi }
            limits: { memory: 512Mi }
          volumeMounts:
            - { name: config, mountPath: /usr/local/etc/haproxy, readOnly: true }
            - { name: ca, mountPath: /etc/paxlock-tls, readOnly: true }
      volumes:
        - name: config
          configMap: { name: paxlock-haproxy }
        - name: ca
          secret: { secretName: paxlock-tls, items: [{ key: ca.crt, path: ca.crt }] }
